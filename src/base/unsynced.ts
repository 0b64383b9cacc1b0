/** The mark of a snapshot that was taken although the sync of its mount had failed. */
import { UNSYNCED_LABEL } from './labels.ts';

const REASONS = {
  timeout: 'did not finish in time',
  failed: 'has failed, or the device has lost writes',
  disconnected: 'was impossible, because the device is not connected',
  unreachable: 'was impossible, because the node did not respond',
  unsupported: 'was impossible, because the node or the device helper has version 0.7.0, or the helper has died',
} as const;

export type SyncFailure = keyof typeof REASONS;

interface Labelled {
  readonly labels: Readonly<Record<string, string>>;
}

export function unsyncedLabel(reason: SyncFailure, node: string): Record<string, string> {
  return { [UNSYNCED_LABEL]: `${reason} ${node}` };
}

/** Returns null for a snapshot without the label. The reason may be that of a later version. */
export function syncFailureOf({ labels }: Labelled): { reason: string; description: string } | null {
  const [reason, node = 'unknown'] = labels[UNSYNCED_LABEL]?.split(' ') ?? [];
  if (reason === undefined) return null;
  const outcome = Object.hasOwn(REASONS, reason) ? REASONS[reason as SyncFailure] : 'has failed';
  return { reason, description: `the sync of its mount at node ${node} ${outcome}` };
}

export function syncWarnings(snapshot: Labelled, volume: string): string[] {
  const failure = syncFailureOf(snapshot);
  if (failure === null) return [];
  return [`the snapshot of '${volume}' is crash-consistent, but may lack recent files: ${failure.description}`];
}
