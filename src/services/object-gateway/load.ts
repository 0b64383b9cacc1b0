/** Gathers the object traffic of all gateways. It needs no quorum. */
import type { ObjectLoadView, ObjectRates } from '../../api/admin.ts';
import type { AdminHandlers } from '../../api/handlers.ts';
import { hasRole } from '../../api/roles.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { NODE_METHODS } from '../../cluster/protocol.ts';
import { split } from '../../gateway/object-http/exchange.ts';
import { sumTraffic, type Traffic, type TrafficOrder } from '../../gateway/object-http/traffic.ts';
import type { IndexCaller } from '../../objects/index.ts';
import { type PublicFlags, publicFlags } from '../accounts/public-buckets.ts';

/** Each costs a lookup in the object index. */
const MAX_BUCKETS = 20;
const LOOKUPS_MS = 500;
/** A view serves further requests for this long, so that observers cause a bounded rate of calls. */
const MIN_SHARE_MS = 250;
const SHARE_MS_PER_NODE = 15;

type LoadCluster = Pick<ClusterAccess, 'clock' | 'log' | 'members' | 'atNodes' | 'now' | 'registry'>;

export function objectLoadHandlers(cluster: LoadCluster, files: IndexCaller) {
  const flagsOf = publicFlags(files, cluster, LOOKUPS_MS);
  const shared = new Map<TrafficOrder, Promise<Required<ObjectLoadView>>>();
  return {
    async objectLoad({ query: { limit, sort } }, { principal }) {
      if (!shared.has(sort)) {
        const shareMs = Math.max(MIN_SHARE_MS, SHARE_MS_PER_NODE * cluster.members().length);
        const expire = () => cluster.clock.setTimer(shareMs, () => shared.delete(sort));
        shared.set(sort, gather(cluster, sort, flagsOf).finally(expire));
      }
      const { accounts, buckets, ...view } = await shared.get(sort)!;
      // Bucket names are tenant data.
      const forAdmins = hasRole(principal.role, 'admin') && { buckets: buckets.slice(0, limit) };
      return { ...view, accounts: accounts.slice(0, limit), ...forAdmins };
    },
  } satisfies Partial<AdminHandlers>;
}

async function gather(cluster: LoadCluster, order: TrafficOrder, flagsOf: PublicFlags) {
  // No gateway serves before the first user exists.
  const members = cluster.registry.tokenSecret === null ? [] : cluster.members();
  const outcomes = await cluster.atNodes(members, 'objectLoad', () => ({ order }), NODE_METHODS.objectLoad.timeoutMs);
  const reports = outcomes.flatMap((outcome, place) =>
    'value' in outcome && outcome.value !== null ? { ...outcome.value, name: members[place]! } : [],
  );
  const sum = sumTraffic(reports, order);
  const buckets = sum.buckets.slice(0, MAX_BUCKETS).map(([key, traffic]) => {
    const [account, name = ''] = split(key, '/');
    return { account, name, ...ratesOf(traffic) };
  });
  const flags = await flagsOf(buckets);
  return {
    time: cluster.now(),
    total: ratesOf(sum.total),
    nodes: reports.map(({ name, total }) => ({ name, ...ratesOf(total) })),
    accounts: sum.accounts.map(([name, traffic]) => ({ name, ...ratesOf(traffic) })),
    buckets: buckets.map((bucket, place) => ({ ...bucket, public: flags[place] ?? null })),
    missing: members.filter((_, place) => 'error' in outcomes[place]!),
  };
}

function ratesOf({ requests, failures, sentBytes, receivedBytes, busyMs }: Traffic): ObjectRates {
  return {
    requestsPerSecond: Number(requests.toFixed(1)),
    errorsPerSecond: Number(failures.toFixed(1)),
    readBytesPerSecond: Math.round(sentBytes),
    writeBytesPerSecond: Math.round(receivedBytes),
    latencyMs: requests === 0 ? null : Number((busyMs / requests).toFixed(3)),
  };
}
