/** Connects the gate of the admin API to this node's token file, registry and Raft group. */
import { type Clock, CoalescedRuns, type Log, supports, volumeIdIn, withTimeout } from '../../base/index.ts';
import type { ClusterLinks } from '../../cluster/cluster-links.ts';
import { tokenReader } from '../../daemon/http-access.ts';
import type { AuditLog } from '../../gateway/admin/audit-log.ts';
import { Authenticator, type TokenDirectory } from '../../gateway/admin/authenticator.ts';
import type { GateServices } from '../../gateway/admin/gate.ts';
import type { RaftNode } from '../../raft/index.ts';
import { type Registry, tokensRevokedBy } from '../../registry/index.ts';
import { bucketRightsOf } from './buckets.ts';

const BARRIER_TIMEOUT_MS = 5000;

interface AdminGateOptions {
  readonly node: string;
  readonly tokenFile: string | null;
  /** The result of `isUnprotectedPort`. */
  readonly isUnprotected: boolean;
  readonly registry: Registry;
  readonly raft: Pick<RaftNode, 'readBarrier' | 'unappliedCommands'> & {
    status(): { leader: string | null; voters: readonly string[] };
  };
  readonly links: Pick<ClusterLinks, 'isConnected'>;
  readonly audit: AuditLog;
  readonly clock: Clock;
  readonly log: Log;
}

export function adminGate(options: AdminGateOptions): GateServices {
  const { tokenFile, isUnprotected, registry, audit, clock, log } = options;
  const fileToken = tokenFile === null ? () => '' : tokenReader(tokenFile, log);
  const authenticator = new Authenticator(fileToken, tokenDirectory(options), clock);
  const isRestricted = () => supports(registry.level, 'clearTextReaders');
  return {
    authenticator,
    audit,
    async servesOnlyReaders() {
      if (!isUnprotected) return false;
      // This node may not have applied the raise yet (ADR 50), and the token file has passed no barrier.
      if (!isRestricted()) await authenticator.tryCatchUp();
      return isRestricted();
    },
    listAccounts: () => registry.users().map(({ account }) => account),
    nameOf: (reference) => (volumeIdIn(reference) === null ? null : registry.byName(reference)?.name) ?? reference,
  };
}

function tokenDirectory({ node, registry, raft, links, clock }: AdminGateOptions): TokenDirectory {
  // After a crash the registry lacks its last changes until a leader confirms them, but the log has them.
  const revokedInLog = tokensRevokedBy(raft.unappliedCommands());
  // Unauthenticated requests cause barriers too, so all requests share at most two.
  const barriers = new CoalescedRuns(async () => {
    await raft.readBarrier({ timeoutMs: BARRIER_TIMEOUT_MS });
    revokedInLog.clear();
  });
  return {
    find(tokenId) {
      const token = revokedInLog.has(tokenId) ? null : registry.token(tokenId);
      if (token?.buckets === undefined) return token;
      return { ...token, bucketRights: () => bucketRightsOf(registry, registry.token(tokenId)) };
    },
    catchUp: (timeoutMs) =>
      withTimeout(barriers.run(), timeoutMs, clock).then(
        () => true,
        () => false,
      ),
    mayHaveQuorum() {
      const { leader, voters } = raft.status();
      return (
        leader !== null || 2 * voters.filter((name) => name === node || links.isConnected(name)).length > voters.length
      );
    },
  };
}
