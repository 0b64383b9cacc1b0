/** The state that a revert or a shrink leaves in the trash. */
import { expect, it } from 'vitest';
import { localAdmin } from '../../../chaos/sim/local-admin.ts';
import { submit } from '../../../chaos/sim/ownership/io.ts';
import { ACCOUNT_LABEL, DOUBT_LABEL, EMPTY } from '../../../src/base/index.ts';
import { IO_FLUSH, IO_READ, IO_WRITE } from '../../../src/volume/index.ts';
import { MIB } from '../../registry/harness.ts';
import { DISK, newSlowCluster, type SlowCluster } from '../slow-cluster.ts';

const OFFSET = 6 * MIB;

async function write(cluster: SlowCluster, value: number, node = 'n1'): Promise<void> {
  const device = await cluster.attach(node);
  await cluster.time.until(submit(device, IO_WRITE, OFFSET, Buffer.alloc(4096, value)));
  await cluster.time.until(submit(device, IO_FLUSH, 0, EMPTY));
  await cluster.time.until(device.close());
}

async function read(cluster: SlowCluster): Promise<number> {
  const [device, bytes] = [await cluster.attach('n1'), Buffer.alloc(4096, 0xff)];
  await cluster.time.until(submit(device, IO_READ, OFFSET, bytes));
  await cluster.time.until(device.close());
  return bytes[0]!;
}

/** Returns the value that the disk has after the printed commands. */
async function undo(cluster: SlowCluster, { formerState }: { formerState?: { id: string } | undefined }) {
  const snapshot = `id:${formerState!.id}`;
  await cluster.api('restoreFromTrash', { name: snapshot, body: {} });
  expect(await cluster.api('revertVolume', { name: 'disk', body: { snapshot } })).toMatchObject({ size: 8 * MIB });
  return read(cluster);
}

const namesOf = async ({ api }: SlowCluster) => (await api('listVolumes', { query: {} })).map(({ name }) => name);
const trashOf = ({ api }: SlowCluster) => api('listTrash', { query: {} });

const COMMANDS = {
  revert: ({ start }: SlowCluster, more = {}) =>
    start('revertVolume', { name: 'disk', body: { snapshot: 'base', ...more } }),
  shrink: ({ start }: SlowCluster, more = {}) =>
    start('resizeVolume', { name: 'disk', body: { size: MIB, shrink: true, ...more } }),
};

for (const [command, start] of Object.entries(COMMANDS)) {
  const run = (cluster: SlowCluster, more = {}) => cluster.time.until(start(cluster, more));

  it.each([
    ['an owner', () => undefined],
    ['a lost owner', (cluster: SlowCluster) => cluster.lose('n3')],
  ])(`a ${command} of a volume with %s can be undone, also at level 7`, async (_, prepare) => {
    const cluster = await newSlowCluster(7);
    await cluster.api('labelVolume', { name: 'disk', body: { [ACCOUNT_LABEL]: 'shop' } });
    await write(cluster, 7, 'n3');
    await cluster.time.pass(10_000);
    prepare(cluster);
    await cluster.api('disconnectClients', { name: 'disk', body: {} });
    const view = await run(cluster);
    const [entry, ...others] = await trashOf(cluster);
    expect([entry, others]).toMatchObject([{ ...view.formerState, kind: 'snapshot' }, []]);
    expect([entry!.name, entry!.labels]).toEqual([
      expect.stringMatching(`^disk@before-${command}-`),
      { [ACCOUNT_LABEL]: 'shop' },
    ]);
    expect(await namesOf(cluster)).toEqual(['base', 'disk']);
    await cluster.resize(8);
    expect(await read(cluster)).toBe(0);
    expect(await undo(cluster, view)).toBe(7);
  });

  it(`a ${command} fails if the trash would keep less than a dialog has promised`, async () => {
    const cluster = await newSlowCluster();
    await write(cluster, 7);
    const promise = { minRetentionMs: 60_000 };
    for (const retentionMs of [0, 59_999]) {
      await cluster.api('setTrashRetention', { body: { retentionMs } });
      await expect(run(cluster, promise)).rejects.toMatchObject({ code: 'conflict' });
    }
    expect([await read(cluster), await trashOf(cluster)]).toEqual([7, []]);
    await cluster.api('setTrashRetention', { body: { retentionMs: 60_000 } });
    expect(await run(cluster, promise)).toHaveProperty('formerState');
  });

  it(`a ${command} keeps nothing if it is permanent, or the trash is off`, async () => {
    const cluster = await newSlowCluster();
    expect(await run(cluster, { permanent: true })).not.toHaveProperty('formerState');
    await cluster.resize(8);
    await cluster.api('setTrashRetention', { body: { retentionMs: 0 } });
    expect(await run(cluster)).not.toHaveProperty('formerState');
    expect([await trashOf(cluster), await namesOf(cluster)]).toEqual([[], ['base', 'disk']]);
  });

  it(`a ${command} keeps a write that another owner has served since the first snapshot`, async () => {
    const cluster = await newSlowCluster();
    await write(cluster, 7);
    const [running, held] = [start(cluster), cluster.hold(command === 'revert' ? 'call release' : 'call resize')];
    const message = await held;
    await cluster.moveTo('n3');
    await write(cluster, 8, 'n3');
    message.deliver();
    expect(await undo(cluster, await cluster.time.until(running))).toBe(8);
  });

  it(`a ${command} changes nothing if the store refuses the snapshot`, async () => {
    const cluster = await newSlowCluster();
    await write(cluster, 7);
    cluster.cluster.faults.fullFor = 'everything';
    await expect(run(cluster)).rejects.toMatchObject({
      message: expect.stringContaining("cannot keep the state of 'disk'"),
      hint: expect.stringContaining('--permanent'),
    });
    cluster.cluster.faults.fullFor = null;
    await cluster.time.pass(60_000);
    expect([await read(cluster), await trashOf(cluster), await namesOf(cluster)]).toEqual([7, [], ['base', 'disk']]);
  });

  it(`a ${command} that its client abandons leaves no snapshot`, async () => {
    const cluster = await newSlowCluster();
    const leaving = new AbortController();
    const held = cluster.hold('call snapshot');
    const { request } = localAdmin(cluster.handlers, leaving.signal);
    const running = start({ ...cluster, start: request }).catch((error: unknown) => error);
    const message = await held;
    leaving.abort();
    message.deliver();
    expect(await cluster.time.until(running)).toMatchObject({ code: 'cancelled' });
    await cluster.time.pass(10_000);
    expect(await namesOf(cluster)).toEqual(['base', 'disk']);
    expect(cluster.registry.byId(DISK)).toMatchObject({ sizeBytes: 8 * MIB });
    expect(cluster.registry.byId(DISK)).not.toHaveProperty('reverted');
  });
}

it('a growth and a refused command leave no entry', async () => {
  const cluster = await newSlowCluster();
  const { api, time } = cluster;
  const refusal = async (request: Promise<unknown>) => time.until(request.then(String, ({ code }) => code));
  await cluster.resize(16);
  await api('createVolume', { body: { name: 'other', size: MIB } });
  expect(await refusal(COMMANDS.shrink(cluster, { shrink: false }))).toBe('conflict');
  expect(await refusal(COMMANDS.revert(cluster, { snapshot: 'other' }))).toBe('invalid-argument');
  const device = await cluster.attach('n1');
  for (const start of Object.values(COMMANDS)) expect(await refusal(start(cluster))).toBe('in-use');
  await cluster.time.until(device.close());
  await api('protectVolume', { name: 'disk' });
  for (const start of Object.values(COMMANDS)) expect(await refusal(start(cluster))).toBe('conflict');
  expect(await trashOf(cluster)).toEqual([]);
});

it('a doubtful volume, which allows no snapshot, is reverted with a warning', async () => {
  const cluster = await newSlowCluster();
  cluster.commit({ type: 'label', id: DISK, labels: { [DOUBT_LABEL]: 'a page is missing' } });
  const { warnings, labels } = await cluster.time.until(COMMANDS.revert(cluster));
  expect([warnings, labels]).toEqual([[expect.stringContaining('is not in the trash')], {}]);
});
