/**
 * The webhook, the heartbeat URL and mutes (public API): `mz.alert.*`. See
 * docs/design/masters.md#alerts.
 */
import { z } from 'zod';
import { auditSettings, defineEndpoint, replyType } from '../core/endpoint.ts';
import { type Problem, type ProblemCode, problemCodes } from './problems.ts';

export const receiverNames = ['webhook', 'heartbeat'] as const;
export type ReceiverName = (typeof receiverNames)[number];

export const webhookFormats = [
  'json',
  'slack',
  'mattermost',
  'discord',
  'google-chat',
  'teams',
  'ntfy',
] as const;
export type WebhookFormat = (typeof webhookFormats)[number];

/** No reply has any part of the URL: with some services, even the host's name is the secret. */
export interface ReceiverView {
  readonly isSet: boolean;
  /** Why the last request has failed. Absent if it has succeeded, or if none was sent yet. */
  readonly failure?: string | undefined;
  /** What to do about the failure. */
  readonly remedy?: string | undefined;
}

/** The body of a post in the format `json`. Apply `raised` first: a problem can be in both. */
export interface WebhookPost {
  readonly text: string;
  readonly cluster: string;
  readonly status: 'healthy' | 'degraded' | 'unavailable';
  readonly raised: readonly Problem[];
  readonly resolved: readonly Problem[];
  /** The problems that were raised, now or earlier, and are neither resolved nor muted. */
  readonly problems: readonly Problem[];
}

const receiver = z.enum(receiverNames).describe('Which of the two URLs is meant.');
const url = z
  .string()
  .max(2048)
  .refine(
    (text) => /^https?:\/\/\S+$/i.test(text) && URL.canParse(text),
    'expected a URL that begins with https:// or http://',
  );
const selector = z.strictObject({
  code: z.enum(Object.keys(problemCodes) as ProblemCode[]).describe("The problem's code."),
  object: z.string().min(1).max(500).optional().describe('Such as `host/n1`. By default, all.'),
});

export const muteRecord = z.object({
  code: z.string(),
  object: z.string().optional(),
  fromMs: z.number(),
  untilMs: z.number(),
});
export type Mute = z.output<typeof muteRecord>;

export const alertEndpoints = {
  'alert.get': defineEndpoint({
    description:
      'Returns the mutes, and whether the webhook and the heartbeat URL are set and work.',
    request: z.strictObject({}),
    reply: replyType<Record<ReceiverName, ReceiverView> & { mutes: readonly Mute[] }>(),
    permission: 'user',
    audit: 'none',
    webUi: false,
  }),
  'alert.set': defineEndpoint({
    description: 'Sets or removes the URL of the webhook or the heartbeat.',
    request: z
      .strictObject({
        receiver,
        url: url.nullable().describe('Null removes the URL.'),
        format: z
          .enum(webhookFormats)
          .optional()
          .describe("The format of the webhook's posts. By default, the URL decides."),
      })
      .refine(
        (one) => one.format === undefined || (one.receiver === 'webhook' && one.url !== null),
        'only a URL of the webhook has a format',
      ),
    reply: replyType<ReceiverView>(),
    permission: 'operator',
    audit: ({ receiver, url }) => auditSettings({ receiver, removed: url === null }),
    webUi: false,
  }),
  'alert.test': defineEndpoint({
    description: 'Calls the webhook or the heartbeat URL, and returns the outcome within 10 s.',
    request: z.strictObject({ receiver }),
    reply: replyType<ReceiverView>(),
    permission: 'operator',
    audit: auditSettings,
    webUi: false,
  }),
  'alert.mute': defineEndpoint({
    description: 'Mutes present and future problems for a time, and counts the present ones.',
    request: selector.extend({
      seconds: z
        .number()
        .min(1)
        .max(31_536_000, 'expected at most 365 days')
        .describe('For how long.'),
    }),
    reply: replyType<Mute & { matches: number }>(),
    permission: 'operator',
    audit: auditSettings,
    webUi: false,
  }),
  'alert.unmute': defineEndpoint({
    description: 'Ends the mute of one object, or all mutes of a code.',
    request: selector,
    reply: replyType<{ removed: number }>(),
    permission: 'operator',
    audit: auditSettings,
    webUi: false,
  }),
};
