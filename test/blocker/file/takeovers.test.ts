/**
 * Takeovers block neither the event loop while a log is slow to read, nor the flush of a volume that was taken over
 * earlier.
 */
import { execFileSync } from 'node:child_process';
import { open, readFile, rm, writeFile } from 'node:fs/promises';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { hex16, Turns } from '../../../src/base/index.ts';
import { segmentName, volumePath } from '../../../src/blocker/file/layout.ts';
import { encodeLostWrites, LOST } from '../../../src/blocker/file/log/lost-writes.ts';
import type { BlockStore } from '../../../src/blocker/index.ts';
import { done, epochOf, owner, pattern, volumeId } from '../../contract/store-support.ts';
import { freshDirectory, openFiles, removeDirectory } from '../support.ts';

const ID = volumeId(1);
let directory: string;
let takeovers: Turns;
let store: BlockStore;

beforeEach(async () => {
  directory = freshDirectory();
  // The scheduler never runs a second takeover.
  takeovers = new Turns(() => undefined);
  store = await openFiles(directory, { takeovers });
});

afterEach(async () => {
  await store.close();
  removeDirectory(directory);
});

/**
 * Replaces a file of the first owner's log with a pipe, which blocks its reader until the returned function is called.
 */
function slowLog(): () => Promise<void> {
  const path = `${volumePath(directory, ID)}/${hex16(1)}/${LOST}`;
  execFileSync('mkfifo', [path]);
  return () => writeFile(path, encodeLostWrites({ epoch: epochOf(1), objects: [] }));
}

it('completes a first flush while other volumes wait for their takeover', async () => {
  await takeovers.next();
  void takeovers.next();
  await expect((await owner(store)).sync()).resolves.toBeUndefined();
});

it('keeps running while a log is read, and does not report an owner that closed meanwhile as quiet', async () => {
  const first = await owner(store);
  await first.sync();
  const unblock = slowLog();
  const second = store.takeOver(ID, epochOf(2), false);
  await first.close();
  await unblock();
  expect(await second).toMatchObject({ from: 1, quiet: false });
});

it('seals a log before it reads its journal', async () => {
  const first = await owner(store);
  await done((waiter) => first.appendJournal(0, 0, pattern(1, 16), waiter));
  await first.sync();
  const path = `${volumePath(directory, ID)}/${hex16(1)}/${segmentName(0)}`;
  const journal = await readFile(path);
  await rm(path);
  execFileSync('mkfifo', [path]);
  expect(await first.isUnsealed()).toBe(true);
  const second = store.takeOver(ID, epochOf(2), false);
  // This returns once the takeover has opened the journal.
  const pipe = await open(path, 'w');
  const wasUnsealed = await first.isUnsealed();
  await pipe.writeFile(journal).finally(() => pipe.close());
  await second;
  expect(wasUnsealed).toBe(false);
});

it('closes a volume that was being taken over when the store was closed', async () => {
  await (await owner(store)).sync();
  const unblock = slowLog();
  const second = store.takeOver(ID, epochOf(2), false);
  await Promise.all([store.close(), unblock()]);
  await expect((await second).store.sync()).rejects.toThrow(/closed/);
  await expect(store.takeOver(ID, epochOf(3), false)).rejects.toThrow(/closed/);
});
