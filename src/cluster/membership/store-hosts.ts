/**
 * Checks that the hosts of a cluster may share its store. With a `file` store, either all nodes set
 * `store.sharedDirectory` or all run on one host: without the key, each host relies on its own page cache. Nodes
 * exchange the key and their boot id in the handshake, and refuse a mismatch.
 */
import { z } from 'zod';
import { ArchipelagoError, type Clock } from '../../base/index.ts';
import { bootId } from '../../daemon/boot-id.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { HOW_TO_SHARE, KEY, lackingKey } from '../../daemon/shared-key.ts';
import type { HostAgreement, LinkState } from '../../net/index.ts';

/** By then the compatible nodes are in service, so a node that is still refused is the one that differs. */
const REFUSED_FOR_MS = 10_000;
const POLL_MS = 1_000;
/** The permanent handshake errors. All others may be transient. */
const DISAGREEMENTS: readonly string[] = ['conflict', 'unsupported-version'];

const accessSchema = z.object({ bootId: z.string(), sharedDirectory: z.boolean() });

export type StoreAccess = z.output<typeof accessSchema>;

export class StoreHosts implements HostAgreement {
  readonly announcement: StoreAccess | Record<string, never>;
  private readonly ours: StoreAccess | null;

  constructor({ store }: Pick<NodeConfig, 'store'>, options: { bootId?: string } = {}) {
    const { sharedDirectory } = { sharedDirectory: false, ...store };
    this.ours = store.kind === 'file' ? { bootId: options.bootId ?? bootId(), sharedDirectory } : null;
    this.announcement = this.ours ?? {};
  }

  check(announcement: unknown): void {
    if (this.ours === null) return;
    const { success, data: theirs } = accessSchema.safeParse(announcement);
    // The peer has no directory store, which the store's own checks report.
    if (!success) return;
    const { sharedDirectory } = this.ours;
    if (theirs.sharedDirectory !== sharedDirectory) {
      throw new ArchipelagoError(
        'conflict',
        `${KEY} is ${theirs.sharedDirectory} at one node and ${sharedDirectory} at another`,
        {
          hint: HOW_TO_SHARE,
        },
      );
    }
    if (!sharedDirectory && theirs.bootId !== this.ours.bootId) throw lackingKey();
  }
}

export interface Refusals {
  /** The states of the links to all other members. */
  readonly states: () => readonly LinkState[];
  readonly isInService: () => boolean;
  readonly clock: Clock;
  readonly end: (error: ArchipelagoError) => void;
}

/** Stops a node that its peers have refused for long enough to come into service without it. */
export function endWhenRefused({ states, isInService, clock, end }: Refusals): void {
  let sinceMs: number | null = null;
  const poll = () => {
    if (isInService()) return;
    const refusal = states().find(({ error }) => error !== null && DISAGREEMENTS.includes(error.code))?.error ?? null;
    const nowMs = clock.nowMs();
    sinceMs = refusal === null ? null : (sinceMs ?? nowMs);
    if (refusal !== null && sinceMs !== null && nowMs - sinceMs >= REFUSED_FOR_MS) return end(refusal);
    clock.setTimer(POLL_MS, poll);
  };
  poll();
}
