/** Accepting a doubtful volume. */
import { expect, it } from 'vitest';
import { fakeClusterAccess } from '../../../chaos/sim/local-admin.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { doubtLabel, doubtOf, LATEST_LEVEL, LOG_IS_MISSING } from '../../../src/registry/index.ts';
import { acceptVolume } from '../../../src/services/volumes/accepting.ts';
import { MIB, RegistryHarness } from '../../registry/harness.ts';
import { newAccountCluster } from '../accounts/account-cluster.ts';

const NEW_LOG = { segment: 0, length: 8 };

function doubtful(reason: string, hasStuckWrites = false) {
  const story = new RegistryHarness();
  story.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  story.startNode('a');
  const { id } = story.create('disk', { labels: doubtLabel(reason) });
  const { epoch } = story.acquire(id, 'a').record;
  story.do({ type: 'noteLog', id, epoch, end: { segment: 1, length: 100 } });
  /** Like a real owner: each attempt uses an epoch, and a log without a record gets one. */
  const open = async ({ mayLackWrites }: { mayLackWrites?: boolean }) => {
    story.do({ type: 'releaseUnclean', id, epoch: story.volume(id).epoch });
    const { record } = story.acquire(id, 'a');
    if (reason === LOG_IS_MISSING && (doubtOf(record) !== null || record.logEnd))
      throw new ArchipelagoError('corrupt', 'the log is missing');
    if (!record.logEnd) story.do({ type: 'noteLog', id, epoch: record.epoch, end: NEW_LOG });
    if (hasStuckWrites && !mayLackWrites) throw new ArchipelagoError('io-error', 'logged data cannot go home');
    return null;
  };
  const access = fakeClusterAccess({
    clock: systemClock,
    registry: story.registry,
    propose: async (command) => story.registry.apply(command, 1, 1).result,
    members: () => ['a'],
    methods: () => ({ root: open }),
  });
  const accept = (acceptsLoss: boolean) => acceptVolume(access, story.volume(id), acceptsLoss);
  return { accept, record: () => story.volume(id) };
}

it.each([false, true])(
  'clears the mark, and keeps the record of a log that opens (loss accepted: %s)',
  async (acceptsLoss) => {
    const { accept } = doubtful('it may have grown');
    expect(await accept(acceptsLoss)).toMatchObject({ labels: {}, logEnd: { segment: 1 } });
  },
);

it('accepts a volume whose logged data cannot go home, so that a client can overwrite the block', async () => {
  expect(doubtOf(await doubtful('block 2: its object is missing', true).accept(false))).toBeNull();
});

it('discards a missing log only if the loss is accepted', async () => {
  const { accept, record } = doubtful(LOG_IS_MISSING);
  await expect(accept(false)).rejects.toMatchObject({
    code: 'corrupt',
    hint: expect.stringContaining('--i-accept-loss'),
  });
  expect(doubtOf(record())).toBe(LOG_IS_MISSING);
  await accept(true);
  expect([doubtOf(record()), record().logEnd]).toEqual([null, NEW_LOG]);
});

it('shortens a reason to a valid label', () => {
  expect(doubtOf(doubtful(`line\n${'ä'.repeat(200)}`).record())).toBe(`line ${'ä'.repeat(123)}...`);
});

it('refuses to clone or revert to a doubtful snapshot until it is accepted', async () => {
  const { admin, snapshot } = await newAccountCluster();
  await admin.request('createVolume', { body: { name: 'disk', size: 8 * MIB } });
  await snapshot('disk', 'monday');
  await admin.request('labelVolume', { name: 'monday', body: doubtLabel('a page is missing') });
  const refusal = { code: 'conflict', message: expect.stringContaining('a page is missing') };
  await expect(admin.request('cloneSnapshot', { name: 'monday', body: { name: 'clone' } })).rejects.toMatchObject(
    refusal,
  );
  await expect(admin.request('revertVolume', { name: 'disk', body: { snapshot: 'monday' } })).rejects.toMatchObject(
    refusal,
  );
  await admin.request('acceptVolume', { name: 'monday', body: { acceptLoss: false } });
  expect(await admin.request('cloneSnapshot', { name: 'monday', body: { name: 'clone' } })).toMatchObject({
    name: 'clone',
  });
});
