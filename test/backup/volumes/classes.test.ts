/** The storage class of a restored volume, between simulated clusters with one target. */
import { expect, it, onTestFinished } from 'vitest';
import { quietCommand } from '../../../chaos/sim/model/backups/commands.ts';
import { makeDeterministic } from '../../../chaos/sim/model/backups/determinism.ts';
import { ZEROS } from '../../../chaos/sim/model/cells.ts';
import { withDevice } from '../../../chaos/sim/model/checks.ts';
import { Cluster } from '../../../chaos/sim/model/cluster/cluster.ts';
import { ACCOUNT } from '../../../chaos/sim/model/cluster/gateway.ts';
import { raiseLevel } from '../../../chaos/sim/model/operations/maintenance.ts';
import { Run } from '../../../chaos/sim/model/run.ts';
import { submit } from '../../../chaos/sim/ownership/io.ts';
import type { AdminRequest } from '../../../src/api/client/client.ts';
import type { ObjectContext } from '../../../src/backup/objects/transfer.ts';
import { restoreBackup } from '../../../src/backup/restore.ts';
import { createSiteBackup } from '../../../src/backup/site/create.ts';
import { restoreSite } from '../../../src/backup/site/restore.ts';
import { classOf } from '../../../src/registry/index.ts';
import { IO_WRITE } from '../../../src/volume/index.ts';

/** Without classes, the store is like a directory. */
async function startSite(id: string, classNames: readonly string[], first?: Run) {
  const settings = { collectsByItself: false, clusterId: id.repeat(32), hasClasses: classNames.length > 0 };
  const run = new Run(new Cluster(settings), first);
  onTestFinished(() => run.cluster.kill('n1'));
  await run.succeed(run.cluster.start('n1'));
  await raiseLevel(run);
  const api: AdminRequest = (name, ...rest) => run.cluster.time.until(run.anyNode().admin.request(name, ...rest));
  for (const name of classNames) await api('createClass', { body: { name, pool: name } });
  /** Returns the error of a refusal. */
  const attempt = (work: (context: ObjectContext) => Promise<unknown>) =>
    quietCommand(run, (context) => work(context).catch((error: unknown) => error));
  const classes = () => Object.fromEntries(Array.from(run.registry.volumes(), (each) => [each.name, classOf(each)]));
  return { run, api, attempt, classes };
}

it('a restore uses the requested class, else the recorded one, which only a directory may lack', async () => {
  onTestFinished(makeDeterministic());
  const source = await startSite('a', ['cold']);
  await source.api('createVolume', { body: { name: 'image', size: 1 << 22, class: 'cold' } });
  await source.api('snapshotVolume', { name: 'image', body: { name: 'image@1' } });
  await source.api('cloneSnapshot', { name: 'image@1', body: { name: 'vm', class: 'default' } });
  for (const record of source.run.registry.volumes()) source.run.model.addDisk({ ...record, kind: 'volume' }, ZEROS);
  expect(await source.attempt((context) => createSiteBackup({}, context))).toMatchObject({ ok: true });
  const all =
    (request = {}) =>
    (context: ObjectContext) =>
      restoreSite({ all: true, ...request }, context);
  const one =
    (request = {}) =>
    (context: ObjectContext) =>
      restoreBackup({ id: 'latest:image', name: 'copy', ...request }, context);

  const same = await startSite('b', ['cold'], source.run);
  for (const work of [all(), one()]) await same.attempt(work);
  expect(same.classes()).toEqual({ image: 'cold', 'image@1': 'cold', vm: 'default', copy: 'cold' });

  const other = await startSite('c', ['fast'], source.run);
  const { position } = other.run.cluster.log.last;
  for (const work of [all(), one()])
    expect(await other.attempt(work)).toMatchObject({ message: expect.stringContaining("class 'cold' of 'image'") });
  expect(await other.attempt(all({ class: 'typo' }))).toMatchObject({ message: "there is no class 'typo'" });
  expect(other.run.cluster.log.last.position, 'a refusal changes nothing').toBe(position);
  for (const work of [all({ class: 'fast' }), one({ class: 'default' })]) await other.attempt(work);
  expect(other.classes()).toEqual({ image: 'fast', 'image@1': 'fast', vm: 'fast', copy: 'default' });
  expect(await other.attempt(all()), 'a present volume needs no class').toMatchObject({ ok: true });

  const directory = await startSite('d', [], source.run);
  for (const work of [all(), one()]) await directory.attempt(work);
  expect(Object.values(directory.classes())).toEqual(Array(4).fill('default'));
});

it('the requested class also takes buckets, and the data of objects that were copied from snapshots', async () => {
  onTestFinished(makeDeterministic());
  const source = await startSite('a', ['cold']);
  const node = source.run.anyNode();
  await source.api('createVolume', { body: { name: 'disk', size: 1 << 22, class: 'cold' } });
  const write = async (device: Parameters<typeof submit>[0]) =>
    submit(device, IO_WRITE, 0, new Uint8Array(512).fill(1));
  await source.run.succeed(withDevice(node, source.run.registry.byName('disk')!, write));
  await source.api('snapshotVolume', { name: 'disk', body: { name: 'v1' } });
  await source.run.succeed(node.gateway.request('PUT', '/box'));
  await source.run.succeed(node.gateway.request('PUT', '/box/image', { 'x-copy-from': '/snapshots/v1' }));
  for (const name of ['v1', 'disk']) await source.api('removeVolume', { name });
  expect(await source.attempt((context) => createSiteBackup({}, context))).toMatchObject({ ok: true });

  const other = await startSite('b', ['fast'], source.run);
  expect(await other.attempt((context) => restoreSite({ all: true, class: 'fast' }, context))).toMatchObject({
    ok: true,
  });
  expect(await other.api('getBucketClass', { account: ACCOUNT, query: { bucket: 'box' } })).toMatchObject({
    class: 'fast',
  });
  const { classes } = other.run.cluster.faults.store;
  expect([await classes!.countObjects('default', 9), await classes!.countObjects('fast', 9)]).toEqual([0, 1]);
});
