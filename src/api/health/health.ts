/** Operations on the health of the cluster, and the measures that its displays share. Browsers load this file. */
import type { ClusterView } from '../cluster.ts';
import type { Infer, Operations, Zod } from '../operation.ts';
import { SEVERITIES } from './codes.ts';

export const MAX_AFFECTED = 20;
export const END_DEVICE_WAIT =
  "To end a device's wait and discard its unsynced writes, run `archipelago volume unmap --force VOLUME` on its host.";
const MIN_MUTE_MS = 1000;
const MAX_MUTE_DAYS = 30;

export type HealthFinding = Infer<typeof healthFinding>;
const healthFinding = (z: Zod) =>
  z.object({
    code: z.string().describe('occurs once in a list; later versions add codes'),
    severity: z.enum(SEVERITIES),
    message: z.string().describe('the fault and its consequence'),
    hint: z.string().describe('the remedy; commands are in backticks'),
    affected: z
      .array(
        z.object({
          kind: z.enum([
            'node',
            'zone',
            'osd',
            'volume',
            'snapshot',
            'account',
            'schedule',
            'worker',
            'check',
            'class',
          ]),
          name: z.string(),
        }),
      )
      .describe(`the first ${MAX_AFFECTED}; an account stands for its objects`),
    count: z.number().describe('the number of affected things; 1 for a finding about the whole cluster'),
    mutedUntil: z.string().exactOptional().describe('ISO 8601; present while a mute covers the finding'),
  });

const healthMute = (z: Zod) => z.object({ code: z.string(), mutedUntil: z.string().describe('ISO 8601') });

export type HealthView = Infer<typeof healthView>;
export const healthView = (z: Zod) =>
  z.object({
    status: z.enum(['ok', 'warning', 'critical']).describe('the highest severity, without notes and muted findings'),
    checkedAt: z.string().describe('ISO 8601'),
    findings: z.array(healthFinding(z)).describe('the most severe first, and the muted ones last'),
    mutes: z
      .array(healthMute(z))
      .exactOptional()
      .describe('the unexpired mutes, even if their findings have cleared or grown; absent if there are none'),
  });

const codeOnly = (z: Zod) => z.strictObject({ code: z.string().min(1).max(64) });

export const healthOperations = {
  health: {
    route: 'GET /v1/health',
    summary: 'Assess the health of the cluster; needs no quorum',
    role: 'reader',
    response: healthView,
  },
  muteFinding: {
    route: 'POST /v1/health/mutes/:code',
    summary: 'Mute a current finding for a time, unless it becomes more severe or affects something new',
    role: 'operator',
    params: codeOnly,
    body: (z) =>
      z.strictObject({
        durationMs: z
          .int()
          .min(MIN_MUTE_MS, 'a mute lasts at least one second')
          .max(MAX_MUTE_DAYS * 86_400_000, `a mute lasts at most ${MAX_MUTE_DAYS} days`),
      }),
    response: healthMute,
  },
  unmuteFinding: {
    route: 'DELETE /v1/health/mutes/:code',
    summary: 'End the mute of a finding',
    role: 'operator',
    params: codeOnly,
    response: (z) => z.object({ code: z.string(), wasMuted: z.boolean() }),
  },
} as const satisfies Operations;

/** The fraction of free space below which the store is nearly full. */
const LOW_SPACE_FRACTION = 0.15;

export function isStoreScarce(store: Pick<ClusterView['store'], 'usedBytes' | 'availableBytes'>): boolean {
  const { usedBytes, availableBytes } = store;
  if (availableBytes === null) return false;
  return availableBytes === 0 || availableBytes < LOW_SPACE_FRACTION * (usedBytes + availableBytes);
}

/** True if `usedBytes` means nothing: the store is not open yet, or Ceph has no manager to report its usage. */
export function isUsageUnknown(store: Pick<ClusterView['store'], 'kind' | 'location' | 'availableBytes'>): boolean {
  return store.location === '' || (store.kind === 'rados' && store.availableBytes === null);
}

/** `spare` is the number of voters that may still fail without ending the quorum. */
export function votersOf({ nodes }: ClusterView) {
  const voters = nodes.filter(({ role }) => role !== 'learner');
  const down = voters.filter((node) => !node.up);
  const up = voters.length - down.length;
  const needed = Math.floor(voters.length / 2) + 1;
  return { all: voters.length, up, down, needed, spare: up - needed };
}
