/** IDs, times, labels and other basic messages. */

export const messages = {
  FrameworkID: { value: [1, 'string', 'required'] },
  OfferID: { value: [1, 'string', 'required'] },
  AgentID: { value: [1, 'string', 'required'] },
  TaskID: { value: [1, 'string', 'required'] },
  ExecutorID: { value: [1, 'string', 'required'] },
  ContainerID: { value: [1, 'string', 'required'], parent: [2, 'ContainerID'] },
  ResourceProviderID: { value: [1, 'string', 'required'] },
  OperationID: { value: [1, 'string', 'required'] },
  TimeInfo: { nanoseconds: [1, 'int64', 'required'] },
  DurationInfo: { nanoseconds: [1, 'int64', 'required'] },
  Address: { hostname: [1, 'string'], ip: [2, 'string'], port: [3, 'int32', 'required'] },
  URL: {
    scheme: [1, 'string', 'required'],
    address: [2, 'Address', 'required'],
    path: [3, 'string'],
    query: [4, 'Parameter', 'repeated'],
    fragment: [5, 'string'],
  },
  MachineID: { hostname: [1, 'string'], ip: [2, 'string'] },
  UUID: { value: [1, 'bytes', 'required'] },
  Parameter: { key: [1, 'string', 'required'], value: [2, 'string', 'required'] },
  Parameters: { parameter: [1, 'Parameter', 'repeated'] },
  Credential: { principal: [1, 'string', 'required'], secret: [2, 'string'] },
  Secret: {
    type: [1, 'Secret.Type'],
    reference: [2, 'Secret.Reference'],
    value: [3, 'Secret.Value'],
  },
  'Secret.Reference': { name: [1, 'string', 'required'], key: [2, 'string'] },
  'Secret.Value': { data: [1, 'bytes', 'required'] },
  Labels: { labels: [1, 'Label', 'repeated'] },
  Label: { key: [1, 'string', 'required'], value: [2, 'string'] },
  Flag: { name: [1, 'string', 'required'], value: [2, 'string'] },
  Metric: { name: [1, 'string', 'required'], value: [2, 'double'] },
  FileInfo: {
    path: [1, 'string', 'required'],
    nlink: [2, 'int32'],
    size: [3, 'uint64'],
    mtime: [4, 'TimeInfo'],
    mode: [5, 'uint32'],
    uid: [6, 'string'],
    gid: [7, 'string'],
  },
  Duration: { seconds: [1, 'int64'], nanos: [2, 'int32'] },
} as const;

export const enums = {
  'Secret.Type': { UNKNOWN: 0, REFERENCE: 1, VALUE: 2 },
} as const;
