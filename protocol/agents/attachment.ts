/**
 * The attach protocol: MessagePack messages between a client and the agent that runs a task,
 * without a master in between. The client publishes to the subject that `task.attach` returned; the
 * agent publishes to the inbox named in `clientHeartbeat`.
 *
 * Any message may be lost or duplicated. Data travels in channels, addressed by offset, and is
 * retransmitted until `ack` covers it. All other messages carry state and are idempotent.
 */
import {
  bytes,
  type Check,
  type Checked,
  createMessageReader,
  flag,
  integer,
  type MessagesOf,
  matching,
  numberIn,
  oneOf,
  optional,
  record,
  refine,
  text,
} from '../core/checks.ts';

/**
 * The task's stdin. Higher numbers, assigned by the client, are connections to the task's ports
 * or sockets.
 */
export const INPUT_CHANNEL = 0;
/**
 * On a subject returned by `task.exec`, the client attaches to that command instead. The first
 * `clientHeartbeat` starts it, `leave` or a timeout kills it, and these are its only output
 * channels.
 */
export const OUTPUT_CHANNELS = { stdout: 1, stderr: 2 } as const;
/** The maximum bytes of a channel that are in flight or buffered at the receiver. */
export const CHANNEL_WINDOW_BYTES = 1024 * 1024;
/** The most data that a sender puts into one message. */
export const CHANNEL_MESSAGE_BYTES = 256 * 1024;
/**
 * A peer that is silent for this long is considered gone. Both sides send a heartbeat every second.
 */
export const ATTACH_TIMEOUT_MS = 10_000;
export const ATTACH_HEARTBEAT_MS = 1_000;
/** This much silence between an agent with tasks and the master suggests a network partition. */
export const CUT_SUSPECTED_MS = 4_000;

const within = (least: number, most: number): Check<number> =>
  refine(integer(least), (value) => value <= most);
const channel = integer();

export const terminalSize = record({ columns: within(1, 65_535), rows: within(1, 65_535) });
export interface TerminalSize {
  readonly columns: number;
  readonly rows: number;
}

/**
 * Makes an exec command outlive its session and its agent: only `leave`, a revocation or the task's
 * end kills it. A later session with the same `id` continues it. The numbers are the offsets in its
 * streams at which this session's channels begin.
 */
const resumption = record({
  id: refine(text(32), (id) => /^[0-9a-f]{32}$/.test(id)),
  stdin: integer(),
  stdout: integer(),
  stderr: integer(),
});
export type Resumption = Checked<typeof resumption>;

const channelMessages = {
  /** `end` marks EOF after these bytes. */
  data: { channel, offset: integer(), data: bytes, end: flag },
  /**
   * Acknowledges all bytes before `upTo` (EOF counts as one byte). `window` more bytes may be sent.
   */
  ack: { channel, upTo: integer(), window: numberIn(0, CHANNEL_WINDOW_BYTES) },
  /** Aborts the channel in both directions. */
  gone: { channel },
};

const clientMessages = {
  ...channelMessages,
  clientHeartbeat: {
    inbox: text(256),
    /** The client wants to write to stdin. Of several such clients the most recent one wins. */
    input: flag,
    /** The total number of SIGINTs that the client has requested. */
    interrupts: integer(),
    /** The size of the client's terminal, if the task has a terminal. */
    size: optional(terminalSize),
    /** The client's silence does not count while a network partition may be its cause. */
    survivesPartitions: optional(flag),
    resumption: optional(resumption),
    /** The client can repeat acknowledged input, which a restarted agent may not have passed on. */
    replaysInput: optional(flag),
  },
  /**
   * Opens a connection to `port` on the agent's host, or to the Unix socket with the name `socket`
   * in the task's sandbox, which must not be a link. Unless exactly one is set, the reply is `gone`.
   */
  connect: {
    channel,
    port: optional(within(1, 65_535)),
    socket: optional(matching(/^\w[\w.-]{0,254}$/)),
  },
  leave: {},
};

/**
 * `none`: the task has no stdin. `ended`: stdin is closed. `replaced`: another client writes to it.
 * `lost`: the agent was restarted and the input cannot be continued.
 */
const inputStates = ['none', 'open', 'ended', 'replaced', 'lost'] as const;
export type InputState = (typeof inputStates)[number];

const agentMessages = {
  ...channelMessages,
  agentHeartbeat: { input: oneOf<InputState>([...inputStates]), isResumable: optional(flag) },
  /** Ends a `task.exec`, after all output. One of the two fields is set. */
  exited: { exitCode: optional(integer()), failure: optional(text(64 * 1024)) },
  /** Ends a `task.attach` whose client has lost its permission, or a resumable exec's session. */
  revoked: { reason: text(1024) },
};

export type ChannelMessages = MessagesOf<typeof channelMessages>;
export type ChannelMessage = ChannelMessages[keyof ChannelMessages];
export type AttachedClientMessages = MessagesOf<typeof clientMessages>;
export type AttachedClientMessage = AttachedClientMessages[keyof AttachedClientMessages];
export type AttachedAgentMessages = MessagesOf<typeof agentMessages>;
export type AttachedAgentMessage = AttachedAgentMessages[keyof AttachedAgentMessages];
export type ExecEnd = Omit<AttachedAgentMessages['exited'], 'type'>;

/** Both readers throw BAD_REQUEST for an invalid message. */
export const readFromClient = createMessageReader(clientMessages, {});
export const readFromAgent = createMessageReader(agentMessages, {});
