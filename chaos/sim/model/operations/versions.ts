/** Requests to a container with versioning: alone, with lost and delayed messages, and during a download. */
import { ArchipelagoError } from '../../../../src/base/index.ts';
import { bytesOf, CELL_BYTES, ZEROS } from '../cells.ts';
import { ACCOUNT, type Gateway } from '../cluster/gateway.ts';
import { FAILED, type Operation, type Run } from '../run.ts';
import {
  checkVersions,
  type History,
  matches,
  readHistory,
  VERSION_TAG,
  VERSIONED,
  VERSIONED_PATH,
  type Version,
  type VersionContent,
  written,
} from '../versions.ts';
import { collect, restart, wait } from './maintenance.ts';

/** Beyond this, every request deletes a version. Each check reads all of them. */
const MAX_VERSIONS = 5;

interface VersionRequest {
  readonly event: string;
  send(gateway: Gateway): Promise<unknown>;
  apply(history: History): History;
}

/** Returns the one history that is possible, or null if no request should be sent. */
async function prepare(run: Run): Promise<History | null> {
  const { versions } = run.model;
  if (run.mayFail('write', run.registry.table()?.id)) return null;
  if (versions.isEnabled === null || run.random.chance(versions.isEnabled ? 0.1 : 0.3)) {
    const isEnabled = !versions.isEnabled;
    run.note(isEnabled ? 'enable versioning' : 'suspend versioning');
    const headers = { 'x-versions-enabled': String(isEnabled) };
    await run.succeed(run.anyNode().gateway.request('PUT', `/${VERSIONED.container}`, headers));
    versions.isEnabled = isEnabled;
  }
  return (await checkVersions(run)) ? versions.histories[0]! : null;
}

function write(
  run: Run,
  event: string,
  content: Omit<VersionContent, 'tag'>,
  headers = {},
  query = '',
  body?: Uint8Array,
) {
  const [tag, isEnabled] = [run.uniqueNumber(), run.model.versions.isEnabled!];
  const all = { ...headers, [VERSION_TAG]: String(tag) };
  return {
    event,
    send: (gateway: Gateway) => gateway.request('PUT', VERSIONED_PATH + query, all, body && Uint8Array.from(body)),
    apply: (history: History) => written(history, { ...content, tag }, isEnabled),
  };
}

function upload(run: Run): VersionRequest {
  const value = run.uniqueNumber();
  const content = { cells: ZEROS.with(0, [value]), sizeBytes: CELL_BYTES };
  return write(run, 'upload a version', content, {}, '', bytesOf(value));
}

function deleteVersion({ id }: Version): VersionRequest {
  return {
    event: 'delete a version',
    send: (gateway) => gateway.request('DELETE', `${VERSIONED_PATH}?version-id=${id}`),
    apply: (history) => history.filter((each) => each.id !== id),
  };
}

function anyRequest(run: Run, history: History, isAlone: boolean): VersionRequest {
  const version = run.random.chance(0.5) ? history[0] : run.pick(history);
  const snapshot = run.pick(run.model.ofKind('snapshot').filter(({ logId }) => !run.damaged.has(logId)));
  const kind = history.length > MAX_VERSIONS ? 0 : run.random.below(6);
  if (kind === 0 && version !== undefined) return deleteVersion(version);
  // The gateway refuses this by itself if versioning is suspended and it finds no object.
  if (kind === 1 && (isAlone || run.model.versions.isEnabled))
    return {
      event: 'add a delete marker',
      send: (gateway) => gateway.request('DELETE', VERSIONED_PATH),
      apply: (before) => written(before, null, run.model.versions.isEnabled!),
    };
  if (kind === 2 && isAlone && version?.content)
    return write(
      run,
      'restore a version',
      version.content,
      { 'x-copy-from': VERSIONED_PATH },
      `?version-id=${version.id}`,
    );
  if (kind === 3 && snapshot !== undefined) {
    const content = { cells: run.model.contentOf(snapshot).cells, sizeBytes: snapshot.sizeBytes };
    return write(run, 'snapshot to version', content, { 'x-copy-from': `/snapshots/${snapshot.name}` });
  }
  return upload(run);
}

async function change(run: Run): Promise<void> {
  const history = await prepare(run);
  if (history === null) return;
  const request = anyRequest(run, history, true);
  run.note(request.event);
  await run.succeed(request.send(run.anyNode().gateway));
  run.model.versions.histories = [request.apply(history)];
  await checkVersions(run);
}

/** A second request runs while the first is delayed, or before the first is retried after a lost response. */
async function race(run: Run): Promise<void> {
  const history = await prepare(run);
  if (history === null) return;
  const [first, second] = [anyRequest(run, history, false), anyRequest(run, history, false)];
  const [node, kind] = [run.anyNode(), run.pick(['delay', 'lose-response', 'lose-response'] as const)!];
  const other = run.pick([...run.cluster.nodes.values()].filter((each) => each !== node)) ?? node;
  const owner = run.registry.table()?.owner?.node;
  const killsOwner = owner !== undefined && owner !== node.name && run.random.chance(0.3);
  run.note('race of versions', `${first.event} (${kind}) with ${second.event}${killsOwner ? ` and a new owner` : ''}`);
  let orders = [[first]];
  node.gateway.interruption = {
    kind,
    async meanwhile(hasFailed) {
      orders = [kind === 'delay' ? [second, first] : [first, second], ...(hasFailed ? [[second, first]] : [])];
      await second.send(other.gateway);
      if (killsOwner) await run.cluster.restart(owner);
    },
  };
  const outcome = await run.attempt(first.send(node.gateway), killsOwner);
  node.gateway.interruption = null;
  if (outcome === FAILED) orders.push([second]);
  run.model.versions.histories = orders.map((order) => order.reduce((before, each) => each.apply(before), history));
  await checkVersions(run, 'exactly-once');
}

/** A download that has found its version must finish, although the version is deleted and GC runs. */
async function deleteDuringDownload(run: Run): Promise<void> {
  const history = await prepare(run);
  const version = run.pick(history?.filter(({ content }) => content?.sizeBytes === CELL_BYTES) ?? []);
  if (history === null || version === undefined) return;
  const { gateway } = run.anyNode();
  const id = version.id === 'null' ? 'null' : Number(version.id);
  const record = await run.succeed(gateway.ask('findVersion', { account: ACCOUNT, ...VERSIONED, version: id }));
  run.note('delete a version during its download', version.id);
  const request = deleteVersion(version);
  await run.succeed(request.send(gateway));
  run.model.versions.histories = [request.apply(history)];
  await wait(run, 700);
  await collect(run, false);
  const read = async () => {
    for await (const bytes of gateway.data.read(record!, 0, CELL_BYTES))
      if (Buffer.compare(bytes, bytesOf(version.content!.cells[0]![0]!)) !== 0)
        throw new ArchipelagoError('corrupt', 'the content has changed');
  };
  await run.attempt(read(), false, 'nothing-removed', `the download of the deleted version ${version.id}`);
}

/** An old version keeps its hidden snapshot when tombstones are purged, and when a new owner drops unused snapshots. */
async function outliveTombstones(run: Run): Promise<void> {
  const history = await prepare(run);
  if (history === null || history.length < 2) return;
  run.note('versions outlive tombstones');
  if (run.random.chance(0.5)) await restart(run, run.registry.table()?.owner?.node);
  await collect(run, true);
  const { gateway } = run.anyNode();
  for (const { id } of history) {
    const version = id === 'null' ? id : Number(id);
    const record = await run.succeed(gateway.ask('findVersion', { account: ACCOUNT, ...VERSIONED, version }));
    if (record?.snapshot && run.registry.byId(record.snapshot.id) === null)
      run.violate('nothing-removed', `the registry has lost the snapshot of version ${id}`);
  }
  await checkVersions(run);
}

/**
 * Allowance: after a repair that has lost records, any version may be gone. Those that remain must be intact, and it
 * must be possible to delete them.
 */
export async function allowLostVersions(run: Run): Promise<void> {
  const { versions } = run.model;
  if (versions.isEnabled === null) return;
  const { gateway } = run.anyNode();
  const known = versions.histories.flat();
  [versions.isEnabled, versions.histories] = [null, [[]]];
  for (const found of (await run.succeed(readHistory(gateway))).history) {
    if (!known.some((each) => matches(each, found)))
      run.violate('repair-loses-only-damage', `the repair has changed or brought back version ${found.id}`);
    await run.succeed(deleteVersion(found).send(gateway));
  }
  const { status } = await run.succeed(gateway.request('DELETE', `/${VERSIONED.container}`));
  if (status === 409) run.violate('repair-loses-only-damage', 'the container counts versions that it does not have');
}

const prelude = ['change versions', 'change versions', 'change versions'];

export const VERSION_OPERATIONS: readonly Operation[] = [
  { name: 'change versions', weight: 4, perform: change },
  { name: 'race of versions', weight: 2, perform: race },
  { name: 'delete during download', weight: 0.3, prelude, perform: deleteDuringDownload },
  { name: 'versions outlive tombstones', weight: 0.7, prelude, perform: outliveTombstones },
];
