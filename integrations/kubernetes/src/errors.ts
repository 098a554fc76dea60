import { status } from '@grpc/grpc-js';

/** Stops the adapter. The message names the cause and the remedy. */
export class FatalError extends Error {}

/** Fails one call, with a gRPC status. */
export class CallError extends Error {
  readonly code: status;

  constructor(code: status, message: string) {
    super(message);
    this.code = code;
  }
}

/** etcd's client recognizes an error by its exact text. */
const etcdErrors = {
  compacted: [status.OUT_OF_RANGE, 'mvcc: required revision has been compacted'],
  futureRevision: [status.OUT_OF_RANGE, 'mvcc: required revision is a future revision'],
  emptyKey: [status.INVALID_ARGUMENT, 'key is not provided'],
  tooLarge: [status.INVALID_ARGUMENT, 'request is too large'],
  noLease: [status.NOT_FOUND, 'requested lease not found'],
  ttlTooLarge: [status.OUT_OF_RANGE, 'too large lease TTL'],
  noLeader: [status.UNAVAILABLE, 'no leader'],
  stopped: [status.UNAVAILABLE, 'server stopped'],
  timeout: [status.UNAVAILABLE, 'request timed out'],
} as const;

export function createEtcdError(name: keyof typeof etcdErrors): CallError {
  const [code, text] = etcdErrors[name];
  return new CallError(code, `etcdserver: ${text}`);
}

export function createRefusal(what: string): CallError {
  const reason = "mesozoo's adapter has only the part of etcd's API that kube-apiserver uses";
  return new CallError(status.UNIMPLEMENTED, `${what} is not served: ${reason}`);
}

/** Throws a refusal if the request sets a field that is not in `served`. */
export function refuseOtherFields(request: object, served: readonly string[]): void {
  for (const [name, value] of Object.entries(request))
    if (!served.includes(name) && (value?.length ?? value))
      throw createRefusal(`the field ${name}`);
}
