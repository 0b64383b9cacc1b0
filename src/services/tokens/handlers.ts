/** The handlers for the tokens of the admin API. */
import type { Output, TokenView } from '../../api/admin.ts';
import type { AdminHandlers, Input } from '../../api/handlers.ts';
import { ArchipelagoError, SerialQueue } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { proposeUntilKnown } from '../../cluster/proposing.ts';
import { type RevocationOptions, saveBackup } from '../../cluster/revocations.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { generateToken } from '../../gateway/admin/token-format.ts';
import type { Registry, Token } from '../../registry/index.ts';
import { bindBuckets, bucketRightsOf } from './buckets.ts';

const CREATE_TIMEOUT_MS = 10_000;

export interface TokenOptions extends RevocationOptions {
  readonly config: Pick<NodeConfig, 'clusterId'>;
}

export function tokenHandlers(cluster: ClusterAccess, options: TokenOptions) {
  const { registry, clock } = cluster;
  const creations = new SerialQueue();
  return {
    async createToken({ body }, { signal }) {
      await cluster.barrier();
      return createToken(cluster, creations, body, await bindBuckets(cluster, body), signal);
    },
    async listTokens() {
      await cluster.barrier();
      return registry.tokens().map((token) => tokenView(registry, token, clock.wallMs()));
    },
    async removeToken({ name }) {
      await cluster.barrier();
      const token = registry.tokens().find((each) => each.name === name);
      if (token === undefined) {
        const hint = 'list them with `archipelago token ls`';
        throw new ArchipelagoError('not-found', `there is no token '${name}'`, { hint });
      }
      await cluster.propose({ type: 'removeToken', tokenId: token.tokenId });
      const [backedUp] = await Promise.all([saveBackup(cluster, options), cluster.settle()]);
      return { ...tokenView(registry, token, clock.wallMs()), backedUp };
    },
    async whoAmI(_input, { principal: { name, role, via, expiresAt, bucketRights } }) {
      return {
        name,
        role,
        via,
        expiresAt,
        node: cluster.node,
        clusterId: options.config.clusterId,
        ...bucketRights?.(),
      };
    },
  } satisfies Partial<AdminHandlers>;
}

/**
 * A token that commits after its request has timed out or its client has disconnected is removed again, because its
 * secret was never shown. A retry on this node waits in `creations` until the name is free.
 */
function createToken(
  cluster: ClusterAccess,
  creations: SerialQueue,
  { name, role, expiresInMs }: Input<'createToken'>['body'],
  bucketFields: Pick<Token, 'buckets' | 'mayPublish'>,
  connection: AbortSignal,
): Promise<Output<'createToken'>> {
  const { raft, registry, clock } = cluster;
  const { promise, resolve, reject } = Promise.withResolvers<Output<'createToken'>>();
  let hasTimedOut = false;
  const timer = clock.setTimer(CREATE_TIMEOUT_MS, () => {
    hasTimedOut = true;
    const hint = 'try again when `archipelago cluster status` shows a quorum';
    reject(new ArchipelagoError('timeout', `no quorum has confirmed token '${name}', so it is withdrawn`, { hint }));
  });
  const isAbandoned = () => hasTimedOut || connection.aborted;
  const create = async () => {
    if (!isAbandoned()) {
      const { token, tokenId, secretHash } = generateToken();
      const createdAtMs = Math.floor(clock.wallMs());
      const expiresAtMs = expiresInMs === null ? null : createdAtMs + expiresInMs;
      const record = { tokenId, name, role, secretHash, createdAtMs, expiresAtMs, ...bucketFields };
      await proposeUntilKnown<'createToken'>(raft, clock, { type: 'createToken', token: record });
      await cluster.settle();
      if (!isAbandoned()) return { token, ...tokenView(registry, record, createdAtMs) };
      await proposeUntilKnown<'removeToken'>(raft, clock, { type: 'removeToken', tokenId });
    }
    throw new ArchipelagoError('unavailable', `token '${name}' was not created, because its client has disconnected`);
  };
  void creations
    .run(create)
    .then(resolve, reject)
    .finally(() => timer.cancel());
  return promise;
}

function tokenView(registry: Registry, token: Token, nowMs: number): TokenView {
  const { name, role, createdAtMs, expiresAtMs } = token;
  return {
    name,
    role,
    createdAt: new Date(createdAtMs).toISOString(),
    expiresAt: expiresAtMs === null ? null : new Date(expiresAtMs).toISOString(),
    expired: expiresAtMs !== null && expiresAtMs <= nowMs,
    ...(token.buckets && bucketRightsOf(registry, token)),
  };
}
