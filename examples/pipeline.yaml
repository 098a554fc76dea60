# yaml-language-server: $schema=../docs/reference/job.schema.json
# mesozoo submit -f examples/pipeline.yaml
x-small: &small
  resources: { cpus: 0.1, mem: 64 }
  timeoutSeconds: 300

tasks:
  - name: fetch
    <<: *small
    command: echo fetching {}
    array: { values: [north, east, south] }

  - name: check
    <<: *small
    command: echo checking part $MESOZOO_INDEX
    array: { indices: 1-3 }
    dependsOn: [{ task: fetch, elements: same }] # element i waits only for element i of fetch

  - name: report
    command: echo all is well
    dependsOn: [check]

  - name: tidy
    command: echo tidying up
    dependsOn: [{ task: report, when: ended }] # runs even if report fails
