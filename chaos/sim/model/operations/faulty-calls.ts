/** Calls between nodes that arrive late, arrive twice, or fail. */
import { ArchipelagoError } from '../../../../src/base/index.ts';
import { ClusterAccess } from '../../../../src/cluster/cluster-access.ts';
import { VolumeChange } from '../../../../src/services/volumes/volume-change.ts';
import { GROUP_TIMEOUT_MS } from '../../../../src/volume/snapshots/group-members.ts';
import { BLOCK_BYTES, MAX_BLOCKS } from '../cells.ts';
import type { Cluster, NodeCall } from '../cluster/cluster.ts';
import type { Disk } from '../model.ts';
import { type ModelBug, replace } from '../planting.ts';
import type { Operation, Run } from '../run.ts';
import { resize, write } from './volumes.ts';

/** The model has no owners, so the effect of these is compared separately. */
const MOVING: readonly NodeCall['method'][] = ['handOver', 'own', 'release'];
const CHANGING: readonly NodeCall['method'][] = [...MOVING, 'snapshot', 'resize', 'remove', 'groupStep', 'sealLogs'];
/** By then no volume is moving because of an earlier step. A late step of a group keeps its volume until a timeout. */
const QUIET_MS = GROUP_TIMEOUT_MS + 500;

export function loseResponse(): Promise<never> {
  return Promise.reject(new ArchipelagoError('timeout', 'the connection was lost'));
}

function withNetwork<Result>({ cluster }: Run, network: Cluster['network'], work: () => Promise<Result>) {
  cluster.network = network;
  return work().finally(() => {
    cluster.network = null;
  });
}

/** Returns the operation with a network that keeps a copy of each successful change, to deliver it again. */
export function withDuplicates(operation: Operation): Operation {
  const perform = (run: Run) => {
    const duplicate = async (call: NodeCall) => {
      const result = await call.deliver();
      if (CHANGING.includes(call.method)) run.lateCalls.push(call);
      return result;
    };
    return withNetwork(run, duplicate, () => operation.perform(run));
  };
  return { ...operation, perform };
}

async function migrate(run: Run, volume = run.pick(run.model.ofKind('volume'))): Promise<void> {
  if (volume === undefined) return;
  const to = otherThanOwner(run, volume);
  run.note('migrate', `${volume.name} to ${to}`);
  await run.succeed(run.anyNode().admin.request('migrateVolume', { name: volume.name, body: { to } }));
}

function otherThanOwner(run: Run, { id }: Disk): string {
  return run.pick(run.cluster.names.filter((name) => name !== run.registry.byId(id)!.owner?.node))!;
}

/** Returns the commands that would discard data of the disk, by name. */
function discardsOf(run: Run, { id, kind, name, sizeBytes }: Disk): Record<string, () => Promise<unknown>> {
  const { admin } = run.anyNode();
  const snapshot = run.model.ofKind('snapshot').find(({ originId }) => originId === id)?.name;
  const body = { size: sizeBytes / 2, shrink: true, force: false, permanent: true };
  return {
    remove: () => admin.request('removeVolume', { name }),
    ...(kind === 'volume' && { shrink: () => admin.request('resizeVolume', { name, body }) }),
    ...(snapshot && { revert: () => admin.request('revertVolume', { name, body: { snapshot, permanent: true } }) }),
  };
}

/** A command times out while its request is in flight, and another command overtakes it. */
async function delayRequest(run: Run): Promise<void> {
  const volume = run.pick(run.model.ofKind('volume').filter(({ isProtected }) => !isProtected));
  if (volume === undefined) return;
  const [{ name }, { admin }] = [volume, run.anyNode()];
  // A revert repeats its call after a timeout.
  const { revert: _, ...discards } = discardsOf(run, volume);
  const [command, send] = run.pick(
    Object.entries<() => Promise<unknown>>({
      ...discards,
      snapshot: () => admin.request('snapshotVolume', { name, body: { name: `late${run.uniqueNumber()}` } }),
      migrate: () => admin.request('migrateVolume', { name, body: { to: otherThanOwner(run, volume) } }),
    }),
  )!;
  // The removal of a volume without an owner needs no call.
  if (command === 'remove') await write(run, volume);
  run.note('delayed request', `${command} ${name}`);
  const withhold = (call: NodeCall) => {
    if (!CHANGING.includes(call.method)) return call.deliver();
    run.lateCalls.push(call);
    return loseResponse();
  };
  await withNetwork(run, withhold, () => run.expectRefusal(send(), 'timeout'));
  if (command !== 'migrate' && run.random.chance(0.7))
    return resize(run, volume, (volume.sizeBytes % (MAX_BLOCKS * BLOCK_BYTES)) + BLOCK_BYTES);
  // This ends the ownership that the request is for, even if it had not begun.
  await write(run, volume);
  await migrate(run, volume);
}

/** The comparison with the model, which follows each step, finds any effect on names, sizes and data. */
async function deliverLate(run: Run): Promise<void> {
  const owners = () => [...run.registry.volumes()].map(({ name, owner }) => `${name} at ${owner?.node}`).join(', ');
  for (const call of run.lateCalls.splice(0)) {
    if (run.random.chance(0.5)) run.lateCalls.push(call);
    if (MOVING.includes(call.method)) await run.cluster.time.pass(QUIET_MS);
    run.note(`late ${call.method}`, `at ${call.to}`);
    const before = owners();
    await run.attempt(call.deliver(), true);
    if (MOVING.includes(call.method) && owners() !== before)
      run.violate('newest-state-wins', `a late ${call.method} has turned ${before} into ${owners()}`);
  }
}

/** A node with a lease and a client fails its queries, a few times or for as long as the command waits. */
async function discardUnderClient(run: Run): Promise<void> {
  const disk = run.pick([...run.model.disks.values()].filter(({ isProtected }) => !isProtected));
  if (disk === undefined) return;
  const [node, [command, send]] = [run.anyNode(), run.pick(Object.entries(discardsOf(run, disk)))!];
  const failing = run.random.chance(0.5) ? [node.name] : run.cluster.names;
  let failures = run.pick([1, 5, 50, Number.POSITIVE_INFINITY])!;
  run.note('failing client count', `at ${failing.join(', ')}: ${command} ${disk.name}, attached at ${node.name}`);
  const fail = ({ to, method, deliver }: NodeCall) => {
    if (!['stats', 'clients'].includes(method) || !failing.includes(to) || failures-- <= 0) return deliver();
    if (run.random.chance(0.3)) return new Promise(() => undefined);
    return run.random.chance(0.5) ? loseResponse() : Promise.reject(new ArchipelagoError('unavailable', 'no link'));
  };
  const device = await run.succeed(node.data.devices.attach(disk.name));
  await withNetwork(run, fail, () => run.expectRefusal(send(), 'in-use', 'unavailable'));
  failures = run.pick([1, 2, Number.POSITIVE_INFINITY])!;
  const info = () => run.succeed(run.anyNode().admin.request('volumeInfo', { name: disk.name }));
  const { clients, attached, unresponsiveNodes } = await withNetwork(run, fail, info);
  if ((clients === 0 || attached.length === 0) && !unresponsiveNodes?.includes(node.name))
    run.violate('correct-or-error', `the view of ${disk.name} lacks its client, and does not mark ${node.name}`);
  await device.close();
}

export const FAULTY_CALLS: readonly Operation[] = [
  withDuplicates({ name: 'migrate', weight: 5, perform: migrate }),
  { name: 'delayed request', weight: 6, perform: delayRequest },
  { name: 'late delivery', weight: 10, perform: deliverLate },
  { name: 'failing client count', weight: 6, perform: discardUnderClient },
];

const [change, access] = [VolumeChange.prototype, ClusterAccess.prototype];

export const FAULTY_CALL_BUGS: readonly ModelBug[] = [
  {
    name: 'requests-are-unbound',
    mistake: 'a request to an owner has no epoch, liveness epoch or basis',
    seed: 2,
    caughtBy: 'newest-state-wins',
    plant: () =>
      replace(change, change.send, function (_, method, parameters, node) {
        const [cluster, { record }] = [this['cluster'], this];
        return cluster.atNode(node ?? cluster.ownerOf(record), method, { ...parameters, id: record.id } as never);
      }),
  },
  {
    name: 'failed-count-is-zero',
    mistake: 'a node that fails to report its clients counts as having none',
    seed: 2,
    caughtBy: 'refused',
    plant: () =>
      replace(access, access.atNodes, async (original, nodes, method, ...rest) =>
        (await original(nodes, method, ...rest)).map((outcome) =>
          method === 'stats' && 'error' in outcome ? ({ value: [] } as never) : outcome,
        ),
      ),
  },
];
