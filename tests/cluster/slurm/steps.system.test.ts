/** Job steps on a real cluster. Unless a comment says otherwise, Slurm 22.05.8 prints the same. */
import { describe, expect, it } from 'vitest';
import { createSlurmShell } from './shell.ts';

const shell = createSlurmShell({ cpusPerNode: 12, gpusPerNode: 2 });
const has = (text: string) => expect.stringContaining(text);

describe.concurrent('steps', { timeout: 300_000 }, () => {
  it("divide the job's GPUs among tasks and among concurrent steps", async () => {
    const lines = await shell(`
      srun -N2 -n4 --gpus-per-task=1 -m cyclic -l sh -c 'echo $SLURM_NODEID $CUDA_VISIBLE_DEVICES' 2>/dev/null | sort
      sbatch -QW -n3 --gres=gpu:2 -o out <<'END' || echo failed
#!/bin/bash
for i in 1 2; do
  srun --exact -n1 --gres=gpu:1 sh -c 'touch gpu$CUDA_VISIBLE_DEVICES; until [ -e end ]; do sleep 0.1; done' &
done
until [ -e gpu0 -a -e gpu1 ]; do sleep 0.1; done
srun -n1 -G1 --immediate=0 true
srun -n1 sh -c 'echo $SLURM_JOB_GPUS $SLURM_STEP_GPUS $CUDA_VISIBLE_DEVICES; touch end'
wait
END
      cat out`);
    expect(lines).toEqual([
      ...['0: 0 0', '1: 1 0', '2: 0 1', '3: 1 1'],
      ...[has('Requested nodes are busy'), '0,1 0,1 0,1'],
    ]);
  });

  // The PyTorch guide relies on this. In Slurm, `none` is the default.
  it("have none of MPI's variables with --mpi=none", async () => {
    const lines = await shell(`srun -Q -n2 printenv PMI_SIZE
      srun -Q -n2 --mpi=none sh -c 'env | grep -E "^(PMIX?|OMPI|MV2)_" || echo none'`);
    expect(lines).toEqual(['2', '2', 'none', 'none']);
  });

  // Slurm takes node names from its configuration.
  it('run on nodes with names of their own, although the agents share a host', async () => {
    const lines = await shell(`sinfo -ho %N -n $(hostname)
      srun -w 127.0.2.2 printenv SLURM_NODELIST 2>/dev/null
      sbatch -QW -N2 -o out --wrap 'srun -N1 -n1 -w 127.0.2.2 -o %N printenv SLURMD_NODENAME'
      cat out 127.0.2.2`);
    expect(lines).toEqual(['127.0.2.[1-2]', '127.0.2.2', '127.0.2.2']);
  });

  it('are listed while they run, can be cancelled, and are accounted for afterwards', async () => {
    const lines = await shell(`id=$(sbatch --parsable -W -N2 -o out <<'END'
#!/bin/bash
srun -J ok true; srun -N1 -n1 -r1 false 2>/dev/null
srun sh -c 'touch ready$SLURM_PROCID; exec sleep 600' 2>/dev/null &
until [ -e ready0 -a -e ready1 ]; do sleep 0.1; done
squeue -hs -j $SLURM_JOB_ID -o '%i %j %A'
scancel $SLURM_JOB_ID.1 $SLURM_JOB_ID.2; wait $!; echo $?
END
      )
      { cat out
        sacct -nP -j $id -o JobID,JobName,State,ExitCode,DerivedExitCode,NTasks,NNodes
        sacct -nP -j $id.0 -o JobID,MaxRSS; } | sed -E "s/(^|id )$id([.|])/\\1J\\2/"`);
    expect(lines).toEqual([
      ...['J.2 sh 2', 'J.batch batch 1', has('J.1: Invalid job id specified'), '137'],
      ...['J|sbatch|COMPLETED|0:0|1:0||2', 'J.batch|batch|COMPLETED|0:0||1|1'],
      ...['J.0|ok|COMPLETED|0:0||2|2', 'J.1|false|FAILED|1:0||1|1', 'J.2|sh|CANCELLED|0:9||2|2'],
      expect.stringMatching(/^J\.0\|[1-9]\d*K$/),
    ]);
  });

  it('run in the job of salloc or --jobid, which sstat measures', async () => {
    const lines = await shell(`cat >script <<'END'
echo $SLURM_JOB_ID >id; echo $SLURM_JOB_NAME $SLURM_JOB_NUM_NODES \${SLURM_PROCID-none}
mkdir sub; cd sub
echo in | X=1 srun -l sh -c 'echo $X \${PWD##*/} $(cat)' | sort
srun -n1 sh -c 'trap "kill \\$!; exit 9" INT; sleep 600 & touch ../ready; wait' 2>/dev/null &
until [ -e ../ready ]; do sleep 0.1; done
sstat -nP -j $SLURM_JOB_ID -o JobID,NTasks,MaxRSS | cut -d. -f2
kill $!; wait $!; echo $?
exit 3
END
      salloc -N2 bash script 2>err || echo $?
      grep -v 'queued\\|has been allocated' err
      sacct -nP -j $(cat id) -o State,ExitCode
      srun --jobid $(cat id) true || :
      id=$(sbatch --parsable --wrap 'touch started; sleep 600'); await test -e started
      srun --jobid=$id --overlap sh -c "test \\$SLURM_JOB_ID = $id && echo inside"
      sstat -nP -j $id.batch -o MaxRSS; scancel $id`);
    expect(lines).toEqual([
      ...['interactive 2 none', '0: 1 sub in', '1: 1 sub in'],
      // Slurm's srun would send SIGKILL to its tasks.
      ...[expect.stringMatching(/^1\|1\|[1-9]\d*K$/), '9', '3'],
      ...[has('Granted job allocation'), has('Relinquishing job allocation'), 'FAILED|3:0'],
      ...['COMPLETED|0:0', 'FAILED|9:0'],
      ...[has('has expired'), 'inside', expect.stringMatching(/^[1-9]\d*K$/)],
    ]);
  });

  it("get Slurm's variables, and srun reads its own", async () => {
    const lines = await shell(`sbatch -QW -n4 -o out <<'END' || echo failed
#!/bin/bash
SLURM_NTASKS=2 SRUN_CPUS_PER_TASK=2 srun sh -c 'echo $SLURM_CPUS_PER_TASK'
srun -n1 bash -c 'echo $SLURM_JOB_UID $SLURM_JOB_GID $((SLURM_TASK_PID - $$)); echo \${!SLURM*} \${!SRUN*} $ENVIRONMENT'
END
      cat out; srun bash -c 'echo \${!SLURM*} \${!SRUN*}' 2>/dev/null`);
    expect(lines.slice(0, 3)).toEqual(['2', '2', `${process.getuid!()} ${process.getgid!()} 0`]);
    const names =
      `CLUSTER_NAME CPUS_ON_NODE DISTRIBUTION GTIDS JOBID JOB_CPUS_PER_NODE JOB_GID JOB_ID JOB_NAME
      JOB_NODELIST JOB_NUM_NODES JOB_PARTITION JOB_QOS JOB_UID JOB_USER LAUNCH_NODE_IPADDR LOCALID NNODES NODEID
      NODELIST NODE_ALIASES NPROCS NTASKS PRIO_PROCESS PROCID SRUN_COMM_HOST STEPID STEP_ID STEP_NODELIST
      STEP_NUM_NODES STEP_NUM_TASKS STEP_TASKS_PER_NODE SUBMIT_DIR SUBMIT_HOST TASKS_PER_NODE TASK_PID TOPOLOGY_ADDR
      TOPOLOGY_ADDR_PATTERN UMASK JOB_START_TIME JOB_END_TIME`.split(/\s+/);
    const all = [...names.map((name) => `SLURM_${name}`), 'SLURMD_NODENAME', 'SRUN_DEBUG'];
    expect(lines[3]!.split(' ').sort()).toEqual([...all, 'BATCH'].sort());
    // For an srun outside of a job, Slurm leaves out SLURM_DISTRIBUTION and SLURM_NODE_ALIASES.
    expect(lines[4]!.split(' ').sort()).toEqual(all.sort());
  });

  it('have the limits of the submitting shell, as far as --propagate names them', async () => {
    const lines = await shell(`stack=$(ulimit -Ss); ulimit -S -s 5000 -n 300 -f 70000 -u 4000
      export show='echo $(ulimit -Ss) $(ulimit -Sn) $(ulimit -Sf) $(ulimit -Su)'
      srun bash -c "$show" 2>/dev/null
      f() { :; }; export -f f
      sbatch -QW -N2 --propagate=nofile,FSIZE,NPROC -o out <<'END' || echo failed
#!/bin/bash
eval "$show"; ulimit -S -s 6000 -n 200
srun bash -c "$show"
srun --propagate=NONE bash -c 'ulimit -Ss'
END
      sed "s/^$stack\\b/node/" out`);
    expect(lines).toEqual([
      ...['5000 300 70000 4000', 'node 300 70000 4000'],
      ...['6000 200 70000 4000', '6000 200 70000 4000', 'node', 'node'],
    ]);
  });

  it('run the programs of --multi-prog after a task prolog', async () => {
    const lines = await shell(`
      printf '%s\\n' '0 printenv P' '1,2 echo %t %o' >programs
      printf '%s\\n' '#!/bin/sh' 'echo export P=set' >prolog; chmod +x prolog
      srun -l --task-prolog=./prolog --multi-prog programs 2>/dev/null | sort`);
    expect(lines).toEqual(['0: set', '1: 1 0', '2: 2 1']);
  });
});

describe('when agents stop', { timeout: 300_000 }, () => {
  const pidOf = (...names: string[]) =>
    names.map((name) => shell.getCluster().pidOf(name)).join(' ');

  it('steps keep their input, output and exit status', async () => {
    const lines = await shell(`cat >task <<'END'
#!/bin/bash
pmi() { [ -z "$PMI_FD" ] || { echo "cmd=$1" >&$PMI_FD; read -r <&$PMI_FD; }; }
pmi 'init pmi_version=1 pmi_subversion=1'
seq 300000; touch ready.$1.$SLURM_PROCID; seq 300001 600000
until [ -e stopped ]; do sleep 0.1; done
pmi barrier_in; pmi finalize
cat; exit 7
END
      chmod +x task; seq 600001 1400000 >in
      check() { name=$1; shift; "$@" <in >$name 2>$name.err || echo $? >$name.code; }
      check batch sbatch -QW -N2 -o /dev/null --wrap 'srun -i in -o batch%t ./task batch' &
      check entered salloc -Q -N2 srun -n1 -N1 -r1 ./task entered &
      check alone srun ./task alone &
      await test -e ready.batch.0 -a -e ready.batch.1 -a -e ready.entered.0 -a -e ready.alone.0
      kill -9 ${pidOf('agent-1', 'master-1', 'nats')}; kill ${pidOf('agent-2')}
      touch stopped; wait
      for file in batch0 batch1 entered alone; do seq 1400000 | cmp - $file || cat *.err; done
      cat *.code`);
    expect(lines).toEqual(['7', '7', '7']);
  });

  it('a step starts once its node is back, and ends with a killed srun', async () => {
    const lines = await shell(`sbatch -QW -N2 -o out <<'END' || echo failed
#!/bin/bash
kill -9 ${pidOf('agent-1', 'agent-2', 'nats')}
srun -N1 -n1 -r1 sh -c 'echo $$ >pid; exec sleep 600' &
until [ -s pid ]; do kill -0 $! || exit; sleep 0.1; done
kill -9 $!
while [ -e /proc/$(cat pid) ]; do sleep 0.1; done; echo ended
END
      tail -1 out`);
    expect(lines).toEqual(['ended']);
  });

  it('a job is requeued with its other node, although its script goes on to succeed', async () => {
    const lines = await shell(`sbatch -QW -N2 -o out <<'END' || echo failed
#!/bin/bash
[ -z "$SLURM_RESTART_COUNT" ] || exec srun echo again
srun -N1 -n1 -r1 bash -c 'trap "exit 0" TERM; agents=(- ${pidOf('agent-1', 'agent-2')})
  kill -USR2 \${agents[\${SLURMD_NODENAME##*.}]}; sleep 600 & wait'
END
      cat out`);
    expect(lines).toEqual(['again', 'again']);
  });
});
