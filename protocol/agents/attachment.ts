/**
 * What a client that is attached to a task and the agent that runs it say to each other, in MessagePack: the client on
 * the subject that `task.attach` has told it, the agent into the inbox that `here` names. No master stands between them.
 *
 * Any message may be lost or repeated. Bytes go in channels, each byte at its offset, and are sent again until `taken`
 * says that they have arrived; all other messages say how things are, and do no harm when they come twice.
 */
import {
  bytes,
  type Check,
  flag,
  type MessagesOf,
  messageReader,
  numberIn,
  oneOf,
  optional,
  record,
  such,
  text,
  whole,
} from '../core/checks.ts';

/** The task's standard input; greater numbers are connections to its ports, which the client counts. */
export const INPUT_CHANNEL = 0;
/**
 * On the subject that `task.exec` has told, the client is attached to that command instead: `here` starts it, `leave` or
 * silence kills it, and there are no connections but these.
 */
export const OUTPUT_CHANNELS = { stdout: 1, stderr: 2 } as const;
/** Bytes of a channel that are under way or wait at the other end. */
export const CHANNEL_WINDOW_BYTES = 1024 * 1024;
/** Who is not heard for so long is gone; each says something every second. */
export const ATTACHED_SILENCE_MS = 10_000;
export const ATTACHED_WORD_MS = 1_000;

const within = (least: number, most: number): Check<number> =>
  such(whole(least), (value) => value <= most);
const channel = whole();

export const terminalSize = record({ columns: within(1, 65_535), rows: within(1, 65_535) });
export interface TerminalSize {
  readonly columns: number;
  readonly rows: number;
}

const channelMessages = {
  /** `end`: nothing comes behind these bytes. */
  data: { channel, offset: whole(), data: bytes, end: flag },
  /** All before `upTo` has arrived, the end counts as one more; `room` bytes may follow. */
  taken: { channel, upTo: whole(), room: numberIn(0, CHANNEL_WINDOW_BYTES) },
  /** Nobody reads there, nor will anything more come. */
  gone: { channel },
};

const clientMessages = {
  ...channelMessages,
  here: {
    inbox: text(256),
    /** It wants to write to the standard input: of several clients the one that came last does. */
    input: flag,
    /** How many SIGINTs it has asked for. */
    interrupts: whole(),
    /** Of its own terminal, where the task has one. */
    size: optional(terminalSize),
  },
  /** To a port of the agent's machine, as the task sees it. */
  connect: { channel, port: within(1, 65_535) },
  leave: {},
};

/**
 * `none`: the task was given no input. `ended`: it has all, or reads no more. `replaced`: another client writes it.
 * `lost`: the agent was started again meanwhile, and what had arrived is not known.
 */
const inputStates = ['none', 'open', 'ended', 'replaced', 'lost'] as const;
export type InputState = (typeof inputStates)[number];

const agentMessages = {
  ...channelMessages,
  there: { input: oneOf<InputState>([...inputStates]) },
  /** Of `task.exec`, behind all output: one of the two. */
  exited: { exitCode: optional(whole()), failure: optional(text(64 * 1024)) },
  /** Of `task.attach`: the client has lost the right to be there: the agent's last word. */
  expelled: { why: text(1024) },
};

export type ChannelMessages = MessagesOf<typeof channelMessages>;
export type ChannelMessage = ChannelMessages[keyof ChannelMessages];
export type AttachedClientMessages = MessagesOf<typeof clientMessages>;
export type AttachedClientMessage = AttachedClientMessages[keyof AttachedClientMessages];
export type AttachedAgentMessages = MessagesOf<typeof agentMessages>;
export type AttachedAgentMessage = AttachedAgentMessages[keyof AttachedAgentMessages];
export type ExecEnd = Omit<AttachedAgentMessages['exited'], 'type'>;

/** Both throw BAD_REQUEST for anything else. */
export const readFromClient = messageReader(clientMessages, {});
export const readFromAgent = messageReader(agentMessages, {});
