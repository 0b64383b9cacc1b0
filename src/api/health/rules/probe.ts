/** The health rules for what the nodes measure: the store, their processes, the object index and certificates. */
import type { ClusterView } from '../../cluster.ts';
import type { NodeProbes } from '../../probes.ts';
import type { HealthFacts } from '../facts.ts';
import {
  affectedOf,
  argumentOf,
  causeOf,
  type HealthProblem,
  listOf,
  namesOf,
  problemOf,
  type RuleResults,
  sentenceOf,
} from '../problem.ts';
import { describeQuotas, describeScarcity } from './space.ts';

const CERTIFICATE_WARNING_MS = 14 * 86_400_000;
/** A revocation list is often valid for only a few days. */
const CRL_WARNING_MS = 6 * 3_600_000;

/** The faulty states of all probes. */
const FAULTS: Readonly<Record<string, string>> = {
  hung: 'unresponsive',
  'crash-looping': 'crashing repeatedly',
  'cannot-listen': 'unable to listen',
  absent: 'not running',
  'no-owner': 'without an owner',
  failing: 'failing',
  damaged: 'damaged',
};

/** A node that is restarted while its store is swapped would continue in the copy. */
const REPAIR_PROCESS =
  "Find the cause in the node's log. Restart the node only if its original store is in place and working.";
const REPAIR_INDEX = 'Run `archipelago objects check`, and then `archipelago objects repair`.';
const DOUBTFUL_INDEX: HealthProblem = {
  code: 'object-index-failing',
  message: 'The object index is doubtful: it may be damaged or stale after a recovery.',
  hint: REPAIR_INDEX,
  keys: () => ['doubtful'],
};

export function checkProbes({ cluster, nowMs, isIndexDoubtful }: HealthFacts): RuleResults {
  return [
    ...checkStore(cluster),
    checkSpace(cluster),
    checkOsds(cluster),
    ...checkProcesses(cluster),
    isIndexDoubtful ? DOUBTFUL_INDEX : checkObjectIndex(cluster),
    ...checkCertificates(certificatesOf(cluster), nowMs),
  ];
}

/** Returns one probe of each node that has reported it, with the node's name. */
export function probesOf<Key extends Exclude<keyof NodeProbes, 'certificates' | 'diskCache' | 'storeKey' | 'classes'>>(
  { nodes }: ClusterView,
  key: Key,
) {
  return nodes.flatMap(({ name, probes }) => (probes === undefined ? [] : [{ ...probes[key], name }]));
}

function checkStore(cluster: ClusterView): RuleResults {
  const { kind, silent = false } = cluster.store;
  const probes = probesOf(cluster, 'store');
  const waiting = probes.filter(({ state }) => state === 'unresponsive');
  const failing = probes.filter(({ state }) => state === 'failing');
  const check = kind === 'rados' ? 'Check Ceph with `ceph -s`.' : 'Check the disk or the mount of the store.';
  return [
    // Unlike the probes, `silent` has no grace period.
    ((silent && probes.length === 0) || waiting.length > 0) && {
      code: 'store-unresponsive',
      message:
        `The store is unresponsive${waiting.length === 0 ? '' : ` on ${namesOf('node', waiting)}`}. ` +
        'Client I/O is blocked. Running nodes still vote, but cannot start again.',
      hint: `${check} No restart is needed when it is back.`,
      affected: affectedOf('node', waiting),
    },
    problemOf('store-failing', 'node', failing, (_, { hint }) => ({
      message: `The store is failing on ${namesOf('node', failing)}.${causeOf(failing)}`,
      hint: hint === undefined ? `${check} No restart is needed when it is back.` : sentenceOf(hint),
    })),
  ];
}

/** Returns the responding node's measurement, or else that of another node. Null if no node has opened the store. */
export function spaceOf(cluster: ClusterView): Pick<ClusterView['store'], 'usedBytes' | 'availableBytes'> | null {
  const { store } = cluster;
  if (store.location !== '' || store.kind === 'memory') return store;
  for (const { usedBytes, availableBytes } of probesOf(cluster, 'store'))
    if (usedBytes !== null) return { usedBytes, availableBytes };
  return null;
}

function checkSpace(cluster: ClusterView): HealthProblem | false {
  const { kind, classes, quotas = [] } = cluster.store;
  const space = spaceOf(cluster);
  const isCeph = kind === 'rados';
  if (isCeph && space?.availableBytes === null)
    return {
      code: 'store-space-unknown',
      message:
        'The free space of the store is unknown. Without a manager, Ceph reports none and enforces no quota, ' +
        'and volumes use no write log.',
      hint: 'Start `ceph-mgr`.',
    };
  const empty = cluster.trash === undefined ? '' : '`archipelago trash empty` and ';
  const grow = isCeph ? 'add OSDs or raise the quota of the pool' : 'free or add space on its file system';
  const hint = `Remove volumes, snapshots or objects and run ${empty}\`archipelago gc run\`, or ${grow}.`;
  const message = 'The store is full. Writes of new data, snapshots and uploads fail.';
  if (classes?.every(({ availableBytes }) => availableBytes === 0))
    return {
      code: 'store-full',
      message,
      hint: `Find the full pools with \`ceph df\`: the maps pool may be one. ${hint}`,
    };
  // Each class has findings of its own.
  const { usedBytes = 0, availableBytes = null } = (classes ? null : space) ?? {};
  if (availableBytes === 0) return { code: 'store-full', message, hint };
  const ofClasses = new Set(classes?.flatMap((each) => each.quotas?.map(({ pool }) => pool) ?? []));
  const scarcity =
    (availableBytes === null ? null : describeScarcity('The store', { usedBytes, availableBytes })) ??
    describeQuotas(quotas.filter(({ pool }) => !ofClasses.has(pool)));
  return scarcity !== null && { code: 'store-nearly-full', hint, ...scarcity };
}

function checkOsds({ store: { downOsds = [] } }: ClusterView): HealthProblem | false {
  const osds = downOsds.map((id) => ({ name: `osd.${id}` }));
  return problemOf('osd-down', 'osd', osds, () => ({
    message: `Ceph reports ${listOf(osds)} as down. Data has less redundancy, and a further failure may block I/O.`,
    hint: 'Find the hosts with `ceph osd tree down`, and start or replace the OSDs.',
  }));
}

/** A node without probes may have a working gateway. */
export function mayServeObjects({ nodes }: ClusterView): boolean {
  return nodes.some(({ up, probes }) =>
    probes === undefined ? up : probes.gateway.servingProcesses > 0 && probes.gateway.notReady === undefined,
  );
}

function checkProcesses(cluster: ClusterView): RuleResults {
  const isFaulty = ({ state }: { state: string }) => state in FAULTS;
  const where = (probes: readonly { name: string; state: string }[]) =>
    namesOf('node', probes, ({ name, state }) => `${name} (${FAULTS[state]})`);
  const restartFront = (nodes: readonly { name: string }[]) =>
    `\`systemctl restart archipelago-front@${argumentOf(nodes, 'NODE')}\` closes the NBD connections of its host`;
  const gateways = probesOf(cluster, 'gateway');
  const fronts = probesOf(cluster, 'front');
  const outdated = fronts.filter((front) => front.outdated);
  const mayServe = mayServeObjects(cluster);
  return [
    problemOf('data-process-failing', 'node', probesOf(cluster, 'dataProcess').filter(isFaulty), (nodes) => ({
      message: `The data process fails on ${where(nodes)}. Client I/O is stalled there.${causeOf(nodes)}`,
      hint: REPAIR_PROCESS,
    })),
    problemOf('front-failing', 'node', fronts.filter(isFaulty), (nodes) => ({
      message: `The front fails on ${where(nodes)}. NBD clients cannot connect there.`,
      hint: `Find the cause in the front's log, and restart it. ${restartFront(nodes)}.`,
    })),
    problemOf('front-outdated', 'node', outdated, (nodes) => ({
      message: `The front of ${namesOf('node', nodes)} is older than its node, and lacks the fixes of that version.`,
      hint: `Migrate the guests away, then restart the front. ${restartFront(nodes)}.`,
    })),
    problemOf('gateway-failing', 'node', gateways.filter(isFaulty), (nodes) => ({
      severity: mayServe ? 'warning' : 'critical',
      message:
        `The object gateway fails on ${where(nodes)}. ` +
        `${mayServe ? 'S3 and Swift requests fail there' : 'No gateway serves S3 or Swift'}.${causeOf(nodes)}`,
      hint: "Find the cause in the node's log, check `objects.listen` in its node.toml, and restart the node.",
    })),
  ];
}

/** The error is left out, because it may quote the key of a tenant's object. */
function checkObjectIndex({ objectIndex, quorum }: ClusterView): HealthProblem | false {
  if (!(objectIndex.state in FAULTS)) return false;
  const { state, node } = objectIndex;
  if (state === 'no-owner' && !quorum) return false;
  return {
    code: 'object-index-failing',
    message: `The object index is ${FAULTS[state]}${node === null ? '' : ` on node ${node}`}. Object requests fail.`,
    hint: state === 'damaged' ? REPAIR_INDEX : REPAIR_PROCESS,
    affected: node === null ? [] : [{ kind: 'node', name: node }],
    keys: () => [`${node} ${state}`],
  };
}

type Certificate = NodeProbes['certificates'][number] & { readonly name: string };

export function certificatesOf({ nodes }: ClusterView): Certificate[] {
  return nodes.flatMap(({ name, probes }) => probes?.certificates.map((each) => ({ ...each, name })) ?? []);
}

export function checkCertificates(all: readonly Certificate[], nowMs: number): RuleResults {
  const leftMs = ({ expiresAt }: Certificate) => (expiresAt === null ? Infinity : Date.parse(expiresAt) - nowMs);
  const label = ({ name, listener, kind }: Certificate) =>
    `${listener}${kind === 'certificate' ? '' : ` ${kind.toUpperCase()}`} on ${name}`;
  const dated = (each: Certificate) => `${label(each)} (${each.expiresAt?.slice(0, 10)})`;
  const details = (some: readonly Certificate[]) => ({
    hint: `Replace the files, then send SIGHUP to the node. On ${some[0]!.name}, the file is ${some[0]!.file}.`,
    affected: [...new Set(some.map(({ name }) => name))].map((name) => ({ kind: 'node' as const, name })),
    keys: () => some.map(label),
  });
  const warningMs = ({ kind }: Certificate) => (kind === 'crl' ? CRL_WARNING_MS : CERTIFICATE_WARNING_MS);
  const expired = all.filter((each) => leftMs(each) <= 0);
  const expiring = all.filter((each) => leftMs(each) > 0 && leftMs(each) < warningMs(each));
  const unusable = all.filter(({ error }) => error !== undefined);
  return [
    problemOf('certificate-expired', 'node', expired, () => ({
      message: `A TLS certificate has expired, so new connections fail: ${listOf(expired, dated)}.`,
      ...details(expired),
    })),
    problemOf('certificate-expiring', 'node', expiring, () => ({
      message: `A TLS certificate expires soon: ${listOf(expiring, dated)}.`,
      ...details(expiring),
    })),
    problemOf('certificate-unusable', 'node', unusable, () => ({
      severity: unusable.some(({ expiresAt }) => expiresAt === null) ? 'critical' : 'warning',
      message: `The files of a TLS certificate cannot be used: ${listOf(unusable, label)}.${causeOf(unusable)}`,
      ...details(unusable),
    })),
  ];
}
