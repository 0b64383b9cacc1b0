/** The data process's guards for key slots: against late requests, and against a lockout. */
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { slotFilesIn } from '../../src/blocker/file/key-slots.ts';
import { systemFiles } from '../../src/blocker/file/system/file-system.ts';
import { openFileStore } from '../../src/blocker/index.ts';
import { STORE_KEY_TIMEOUT_MS } from '../../src/cluster/store-key-methods.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import { storeKeyMethods } from '../../src/services/store-keys/data-methods.ts';
import { longOnly } from '../support/long-only.ts';
import { strongKey } from '../support/strong-key.ts';

async function startNode() {
  const home = mkdtempSync(join(tmpdir(), 'store-keys-'));
  onTestFinished(() => rmSync(home, { recursive: true }));
  const [directory, keyFile, clock] = [join(home, 'store'), join(home, 'key'), new ManualClock()];
  writeFileSync(keyFile, strongKey('own'));
  const key = { file: keyFile, bytes: Buffer.from(strongKey('own')) };
  const store = await openFileStore({ directory, clusterId: 'cluster', clock: systemClock, key });
  onTestFinished(() => store.close());
  const config = { name: 'n1', store: { kind: 'file', directory, keyFile, sharedDirectory: false } } as const;
  return { directory, keyFile, store, clock, methods: storeKeyMethods(() => ({ config, store, clock })) };
}

it('removes neither the slot of its own node, nor one whose request has timed out in the queue', async () => {
  const { store, clock, methods } = await startNode();
  const [id] = await methods.usedKeySlots();
  await expect(methods.removeKeySlot({ id: id! })).rejects.toThrow('is in use by n1');

  const remove = vi.spyOn(store.keys!, 'remove');
  const late = methods.removeKeySlot({ id: '0'.repeat(16) });
  clock.advance(STORE_KEY_TIMEOUT_MS);
  await expect(late).rejects.toMatchObject({ code: 'unavailable' });
  expect(remove).not.toHaveBeenCalled();
});

longOnly(it)('exceeds the limit on slots only if its key file opens none', async () => {
  const { directory, keyFile, store, methods } = await startNode();
  for (let slot = 1; slot < 8; slot++)
    writeFileSync(`${directory}/keys/${store.keys!.master.id}.${'0'.repeat(15)}${slot}`, '');
  const add = () => methods.addKeySlot({ key: Buffer.from(strongKey('new')).toString('base64') });
  await expect(add()).rejects.toThrow('the limit is 8');
  rmSync(keyFile);
  expect(await add()).toMatchObject({ created: true });
});

it('leaves no file of a slot whose write has failed', async () => {
  const { directory } = await startNode();
  const fdatasync = (_: number, done: (error: Error) => void) => done(new Error('the disk has failed'));
  await expect(slotFilesIn({ ...systemFiles, fdatasync }, directory).write('keys/new', Buffer.of(1))).rejects.toThrow(
    'has failed',
  );
  expect(readdirSync(`${directory}/keys`)).not.toContain('new');
});
