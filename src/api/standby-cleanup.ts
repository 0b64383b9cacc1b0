/** The removal of what takeovers, failbacks and drills have left. */
import { flag, volumeName } from './fields.ts';
import type { Infer, Operations, Zod } from './operation.ts';

export type Leftover = Infer<typeof leftover>;
const leftover = (z: Zod) =>
  z.object({
    key: z.string().describe('identifies it in its present state'),
    kind: z
      .enum(['volume', 'snapshot', 'bucket', 'account', 'schedule', 'token'])
      .describe('`account` stands for its users'),
    name: z.string(),
    origin: z.enum(['replaced', 'superseded', 'restored', 'drill', 'replica']),
    state: z.enum(['planned', 'removed', 'spared', 'failed']),
    reason: z.string().nullable().describe('why it stays, or what stays of it'),
    objects: z.number().optional().describe('the unchanged objects of a bucket'),
    bytes: z.number().nullable().describe('its data, which it may share with others'),
  });

export type Cleanup = Infer<typeof cleanup>;
const cleanup = (z: Zod) =>
  z.object({
    ok: z.boolean().describe('no removal has failed'),
    dryRun: z.boolean(),
    retentionMs: z.number().describe('how long the volumes and snapshots stay in the trash'),
    items: z.array(leftover(z)),
  });

export const standbyCleanupOperations = {
  cleanUpStandby: {
    route: 'POST /v1/standby/cleanup',
    summary: 'Remove what takeovers have left, except what was written since or is in use',
    kind: 'job',
    body: (z) =>
      z.strictObject({
        dryRun: flag(z, 'only list it'),
        only: z.array(z.string().max(2048)).optional().describe('the keys that were confirmed after a dry run'),
        discard: z.array(volumeName(z)).max(10_000).default([]).describe('remove these although they were written'),
        acceptLoss: flag(z, 'needed if `discard` names what may be a last copy; since 0.8.0'),
      }),
    response: cleanup,
  },
} as const satisfies Operations;
