/** Abandoned takeovers of a log that the new owner rejects, and how a takeover reports invalid logs. */
import { existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { hex16 } from '../../../src/base/index.ts';
import type { FileStoreOptions } from '../../../src/blocker/index.ts';
import { epochOf, expectBytes, expectCode, pattern, volumeId } from '../../contract/store-support.ts';
import { FaultySyncs, freshDirectory, openFiles, removeDirectory } from '../support.ts';

const ID = volumeId(1);

/** The clock is stopped, so a log settles only when it is synced or closed. */
async function setUp(options: Partial<FileStoreOptions> = {}) {
  const directory = freshDirectory();
  const store = await openFiles(directory, { clock: new ManualClock(), ...options });
  onTestFinished(async () => {
    await store.close();
    removeDirectory(directory);
  });
  const logs = `${directory}/volumes/${hex16(ID)}`;
  const writeLog = async () => {
    const first = await store.takeOver(ID, epochOf(1), true);
    await first.store.writeHeader(pattern(1, 100));
    await first.store.close();
  };
  return { directory, store, logs, writeLog };
}

it('leaves an abandoned log at its path, where a restored file takes effect', async () => {
  const { store, logs, writeLog } = await setUp();
  await writeLog();
  await (await store.takeOver(ID, epochOf(2), true)).store.abandon?.();
  expect(readdirSync(logs)).toEqual([hex16(1)]);
  writeFileSync(`${logs}/${hex16(1)}/header`, pattern(2, 100));
  expectBytes((await store.takeOver(ID, epochOf(3), true)).header as Uint8Array, pattern(2, 100));
});

it('leaves no directory when a missing log is abandoned', async () => {
  const { store, logs } = await setUp();
  await (await store.takeOver(ID, epochOf(2), true)).store.abandon?.();
  expect(existsSync(logs)).toBe(false);
});

it('leaves no empty log that would hide a restored one, even if it has settled', async () => {
  const { store, logs } = await setUp();
  const taken = await store.takeOver(ID, epochOf(2), true);
  await taken.store.sync();
  await taken.store.abandon?.();
  expect(existsSync(logs)).toBe(false);
});

it('keeps an abandoned log that is the only one', async () => {
  const { store, logs, writeLog } = await setUp();
  await writeLog();
  await (await store.takeOver(ID, epochOf(1), true)).store.abandon?.();
  expect(readdirSync(logs)).toEqual([hex16(1)]);
  const settled = await store.takeOver(ID, epochOf(2), true);
  await settled.store.sync();
  await settled.store.abandon?.();
  expect(readdirSync(logs)).toEqual([hex16(2)]);
});

it('keeps the copy with its record of lost writes when the sync fails', async () => {
  const syncs = new FaultySyncs();
  const { store, logs, writeLog } = await setUp({ files: syncs.files });
  await writeLog();
  const taken = await store.takeOver(ID, epochOf(2), true);
  syncs.failing = /header/;
  await expectCode(taken.store.abandon?.() ?? Promise.resolve(), 'io-error');
  expect(readdirSync(`${logs}/${hex16(2)}`)).toContain('lost');
});

it('reports a lost cache if the only log had not settled before a reboot', async () => {
  const { directory, store, logs } = await setUp();
  const first = await store.takeOver(ID, epochOf(1), true);
  expect(first).toMatchObject({ from: null, isCacheLost: false });
  await store.close();
  rmSync(`${logs}/${hex16(1)}/settled`);
  const restarted = await openFiles(directory, { bootId: 'next' });
  expect(await restarted.takeOver(ID, epochOf(2), false)).toMatchObject({ from: null, isCacheLost: true });
  await restarted.close();
});
