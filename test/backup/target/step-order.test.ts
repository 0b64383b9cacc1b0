/** No power failure may leave a target with a truncated file, or without a key slot. */

import { expect, it, onTestFinished, vi } from 'vitest';
import { MemoryFiles } from '../../../chaos/fixtures/memory-target.ts';
import { DirectoryTarget } from '../../../src/backup/target/directory-target.ts';
import { TargetIdentity } from '../../../src/backup/target/identity.ts';
import { TARGET_FILE } from '../../../src/backup/target/target-file.ts';
import type { Transport } from '../../../src/backup/target/transport.ts';
import { nextTurn } from '../../../src/base/index.ts';
import { replaceSlots } from '../../../src/crypto/key-slots.ts';
import { MasterKey } from '../../../src/crypto/master-key.ts';
import { traceFiles } from '../../support/file-trace.ts';

const KEY = Buffer.from('a passphrase of some length');
const NEW_SLOT =
  'write keys, write spare-keys, sync keys, sync spare-keys, sync ., write slot-macs, sync slot-macs, sync .';

async function newEncryptedTarget() {
  // Key stretching is slow by design.
  const wrap = vi.spyOn(MasterKey.prototype, 'wrap').mockImplementation(async (key) => key);
  const unwrap = vi.spyOn(MasterKey, 'unwrap').mockImplementation(async () => identity.master);
  for (const spy of [wrap, unwrap]) onTestFinished(() => spy.mockRestore());
  const plain = new MemoryFiles().connect();
  const trace: string[] = [];
  const record = (verb: string, key: string) => void trace.push(`${verb} ${key.split('/')[0] || '.'}`);
  const transport: Transport = {
    ...plain,
    write: (key, content) => plain.write(key, content).then(() => record('write', key)),
    remove: (key) => plain.remove(key).then(() => record('remove', key)),
    sync: (directory) => nextTurn().then(() => record('sync', directory)),
  };
  const identity: TargetIdentity = new TargetIdentity(transport, { key: KEY });
  await identity.initialize();
  return { transport, master: identity.master!, trace };
}

it('a new target makes its key slot durable before its identity, and that before it removes the votes', async () => {
  const { trace } = await newEncryptedTarget();
  const [before, after] = trace.join(', ').split(`write ${TARGET_FILE}, `);
  expect(before).toContain(NEW_SLOT);
  expect(after).toMatch(/^sync \., remove /);
});

it('a key change makes the new slot durable before it removes the old one, and removes its MAC last', async () => {
  const { transport, master, trace } = await newEncryptedTarget();
  trace.length = 0;
  await replaceSlots(transport, master, KEY, Buffer.from('another passphrase'));
  expect(trace.join(', ')).toBe(
    `${NEW_SLOT}, remove keys, remove spare-keys, sync keys, sync spare-keys, remove slot-macs`,
  );
});

it('a directory target syncs its new directories, and a file before its rename', async () => {
  const { root, trace } = await traceFiles();
  const target = new DirectoryTarget(`${root}/target`);
  await target.prepare(['keys']);
  expect(trace.splice(0)).toEqual(['sync .', 'sync target']);
  await target.write('keys/slot', KEY);
  await target.sync('keys');
  expect(trace).toEqual(['sync data', 'rename target/keys/slot', 'sync target/keys']);
});
