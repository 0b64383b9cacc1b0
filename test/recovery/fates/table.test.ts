/** Compares each declared fate with what a real recovery, adoption and site restore do to that field. */
import { isDeepStrictEqual } from 'node:util';
import { expect, it, onTestFinished, vi } from 'vitest';
import {
  sampleEntry,
  sampleSettings,
  sampleState,
  UNOWNED,
  under,
  VOLUME_WITH,
} from '../../../chaos/fixtures/registry-samples.ts';
import { quietCommand } from '../../../chaos/sim/model/backups/commands.ts';
import { makeDeterministic } from '../../../chaos/sim/model/backups/determinism.ts';
import { ZEROS } from '../../../chaos/sim/model/cells.ts';
import { Cluster } from '../../../chaos/sim/model/cluster/cluster.ts';
import { recoverNode } from '../../../chaos/sim/model/cluster/recovery.ts';
import { raiseLevel } from '../../../chaos/sim/model/operations/maintenance.ts';
import { Run } from '../../../chaos/sim/model/run.ts';
import type { ObjectContext } from '../../../src/backup/objects/transfer.ts';
import { createSiteBackup } from '../../../src/backup/site/create.ts';
import { restoreSite } from '../../../src/backup/site/restore.ts';
import type { Epoch, VolumeId } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { adopt } from '../../../src/recovery/adoption/adoption.ts';
import type { Fate } from '../../../src/recovery/fates/declaration.ts';
import { FATES } from '../../../src/recovery/fates/table.ts';
import { packBackup } from '../../../src/recovery/registry-backup/full-backup.ts';
import { setOf } from '../../../src/recovery/registry-backup/sets.ts';
import { readCopies } from '../../../src/recovery/registry-backups.ts';
import { decodeEntry } from '../../../src/registry/entries.ts';
import { propose, type StoredEntry } from '../../../src/registry/index.ts';
import { NOON } from '../../registry/harness.ts';

type State = readonly StoredEntry[];

const CLUSTER_ID = 'c'.repeat(32);
const [OLDER, NEWER] = [sampleState(1), sampleState(2)];
const EMPTY = [sampleEntry('counters', 1), sampleEntry('trash', 1)];
/** The logs of the sample volumes, which have all been reverted. */
const LOGS = [11, 12, 13, 14, 15, 21, 22, 23, 24, 25] as VolumeId[];
const CLASSES = ['fast', 'cold'].map((name, place) => ({ id: place + 1, name, pool: name }));

function fieldsOf(declaration: unknown, path: string[], outer?: Fate): { path: string[]; fate: Fate }[] {
  const [fate, fields] = Array.isArray(declaration) ? [declaration, declaration[3]] : [outer, declaration];
  if (typeof fields !== 'object') return [{ path, fate: fate as Fate }];
  return Object.entries(fields).flatMap(([name, inner]) => fieldsOf(inner, [...path, name], fate as Fate));
}

const KEYS = new Map<string, string>(sampleSettings(2).map(({ key, value }) => [decodeEntry(key, value).kind, key]));

/** Returns a function that lists the values of a field in its sample entry. An unset field has none. */
function readerOf(state: State, volumeId?: number) {
  const entries = new Map(state.map(({ key, value }) => [key, decodeEntry(key, value).value]));
  return ([kind, ...names]: string[]) => {
    const id: number = volumeId ?? Reflect.get(VOLUME_WITH, names[0] === 'record' ? names[1]! : '') ?? 1;
    const entry = entries.get(KEYS.get(kind!) ?? `v/${id.toString(16).padStart(16, '0')}`);
    const descend = (values: object[], name: string) => values.flatMap((value) => Reflect.get(value, name) ?? []);
    return names.reduce<object[]>(descend, entry === undefined ? [] : [entry]);
  };
}

/** `observe` returns, for each word of a column, whether the field has behaved that way. */
function expectFates<Column extends 0 | 1 | 2>(
  column: Column,
  observe: (path: string[]) => Record<Fate[Column], boolean>,
) {
  const wrong = fieldsOf(FATES, []).filter(({ path, fate }) => !observe(path)[fate[column]]);
  expect(wrong.map(({ path, fate }) => `${path.join('.')} is declared '${fate[column]}'`)).toEqual([]);
}

async function storeBackup(cluster: Cluster, state: State, index: number): Promise<void> {
  const origin = { clusterId: CLUSTER_ID, incarnation: 0, index, term: 1, savedAt: NOON };
  await cluster.faults.store.backups.writePart({ set: setOf(0, 'lost'), part: 0 }, await packBackup(origin, state));
}

/** Runs `node recover` at a second node. With `isConfirmed`, the store has a backup of the same state. */
async function recovered(state: State, isConfirmed: boolean) {
  const cluster = new Cluster({ collectsByItself: false, clusterId: CLUSTER_ID });
  for (const log of LOGS)
    await (await cluster.faults.store.takeOver(log, 1 as Epoch, true)).store.writeHeader(new Uint8Array(8));
  if (isConfirmed) await storeBackup(cluster, state, 1);
  const survivor = sampleEntry('node', 1, under('node', { name: 'n1', dataAddresses: [] }));
  const place = { position: 0, incarnation: 0, index: 1, term: 1 };
  await recoverNode(cluster, 'n1', { ...place, entries: [...state, survivor] });
  return cluster;
}

/** Recovers from `base`, and runs `gc adopt` once the store has `newer`. All maps count as intact. */
async function adopted(base: State, newer: State, storeClasses = CLASSES) {
  const cluster = await recovered(base, true);
  const { log, faults } = cluster;
  const before = log.last.entries;
  await storeBackup(cluster, newer, 2);
  const responses = {
    listLogs: LOGS,
    readCopies: await readCopies(faults.store.backups),
    storeClasses,
    epochOf: 0,
    blocksOf: { blocks: 0, problem: null },
    keptSnapshots: { named: [], unknown: [] },
  };
  await adopt(
    {
      clusterId: CLUSTER_ID,
      registry: log.registry,
      clock: systemClock,
      localBases: cluster.localBasesOf('n1'),
      request: (async (method: keyof typeof responses) => responses[method]) as never,
      propose: (command) => propose({ propose: async (bytes) => log.commit(bytes) }, command),
    },
    { dryRun: false, acceptsLoss: false },
  );
  return { before: readerOf(before), after: readerOf(log.last.entries) };
}

it('the samples set every declared field', () => {
  const read = readerOf(NEWER);
  const unset = fieldsOf(FATES, []).filter(({ path }) => read(path).length === 0);
  expect(unset.map(({ path }) => path.join('.'))).toEqual(['collection.suspended']);
});

it('a recovery gives each field its fate', async () => {
  const before = readerOf(NEWER);
  const confirmed = readerOf((await recovered(NEWER, true)).log.last.entries);
  const unconfirmed = readerOf((await recovered(NEWER, false)).log.last.entries);
  expectFates(0, (path) => {
    const [staysConfirmed, stays] = [confirmed, unconfirmed].map((after) =>
      isDeepStrictEqual(after(path), before(path)),
    ) as [boolean, boolean];
    const isGone = unconfirmed(path).length === 0;
    return {
      keep: staysConfirmed && stays,
      report: staysConfirmed && stays,
      revoke: staysConfirmed && isGone,
      reset: !staysConfirmed && !stays,
      drop: confirmed(path).length === 0 && isGone,
    };
  });
});

it('an adoption gives each field its fate', async () => {
  const newer = readerOf(NEWER);
  const [known, added, removed] = [
    await adopted(OLDER, NEWER),
    await adopted(EMPTY, NEWER),
    await adopted(OLDER, EMPTY, []),
  ];
  expectFates(1, (path) => {
    const hasNewer = ({ after }: typeof known) => isDeepStrictEqual(after(path), newer(path));
    const isUnchanged = ({ before, after }: typeof known) => isDeepStrictEqual(after(path), before(path));
    const isAdded = hasNewer(added) && !isUnchanged(added);
    const isIgnored = !isAdded && isUnchanged(known);
    return {
      ignore: isIgnored && isUnchanged(added) && isUnchanged(removed),
      revoke:
        !isAdded &&
        [known, removed].some((each) => !isUnchanged(each) && each.after(path).length === 0) &&
        (isUnchanged(known) || known.after(path).length === 0),
      reset: !isAdded || !isUnchanged(removed),
      copy: isAdded && isUnchanged(known),
      update: isAdded && hasNewer(known),
      merge: isAdded && hasNewer(known),
    };
  });
});

/** The new cluster sets these to the values of the samples by itself. */
const OWN_FLAGS = ['volume.record.clean', 'volume.record.revoked', 'siteRestore.isComplete'];

/** A clone with all settings, and its origin. They have no data, and so no state of a log. */
function sampleSite(): State {
  const noData = {
    root: null,
    epoch: 0,
    reverted: undefined,
    logEnd: undefined,
    gcScope: undefined,
    lostWrites: undefined,
    // A site backup omits such a volume.
    replaced: undefined,
  };
  // Ancestors from before a promotion would take the place of the local ones.
  const noPast = { lineage: undefined, restoredFrom: undefined };
  const volume = (fields: object) =>
    sampleEntry('volume', 2, {
      ...UNOWNED,
      ...under('volume.record', { ...noData, sealBelow: undefined, expiredOwners: undefined, ...fields }),
    });
  return [
    ...sampleSettings(2, { 'node.alive': false, 'scrub.running': null }),
    volume({ id: 2, name: 'image@1', kind: 'snapshot', originId: 1, ancestorIds: undefined, ...noPast }),
    volume({ id: 3, name: 'clone', originId: 2, ancestorIds: [1], 'lineage.handles': [] }),
  ];
}

it('a site restore gives each field its fate', async () => {
  onTestFinished(makeDeterministic());
  const lost = new Run(new Cluster({ collectsByItself: false }));
  const site = new Run(new Cluster({ collectsByItself: false, clusterId: CLUSTER_ID }), lost);
  const entries = sampleSite();
  lost.cluster.log.restart({ index: 1, term: 1, entries });
  for (const run of [lost, site]) {
    onTestFinished(() => run.cluster.kill('n1'));
    await run.succeed(run.cluster.start('n1'));
  }
  await raiseLevel(site);
  const node = site.anyNode();
  await site.succeed(node.propose({ type: 'addClass', name: 'cold', pool: 'cold' }));
  vi.spyOn(node, 'requestForAdoption').mockImplementation(async (method, parameters) =>
    method === 'storeClasses' ? CLASSES : node.request(method, parameters as never),
  );
  for (const record of lost.registry.volumes()) lost.model.addDisk({ ...record, kind: 'volume' }, ZEROS);
  const withSecrets = (context: ObjectContext) => {
    vi.spyOn(context.target, 'isEncrypted', 'get').mockReturnValue(true);
    return context;
  };
  const backup = await quietCommand(lost, (context) => createSiteBackup({}, withSecrets(context)));
  const fresh = readerOf(site.cluster.log.last.entries);
  const restore = await quietCommand(site, (context) => restoreSite({ all: true }, withSecrets(context)));
  expect([...restore.volumes, ...restore.settings].filter(({ state }) => state !== 'restored')).toEqual([]);
  expect([backup, restore]).toMatchObject(Array(2).fill({ ok: true, failures: [] }));
  const [before, after] = [
    readerOf(entries, 3),
    readerOf(site.cluster.log.last.entries, site.registry.byName('clone')!.id),
  ];
  expectFates(2, (path) => {
    const isSet = after(path).length > 0;
    const isRestored = isSet && isDeepStrictEqual(after(path), before(path));
    const isOwn = isDeepStrictEqual(after(path), fresh(path)) || OWN_FLAGS.includes(path.join('.'));
    return { restore: isRestored, translate: isSet && !isRestored, omit: !isRestored || isOwn };
  });
});
