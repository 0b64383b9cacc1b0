/** The native read helper on the real kernel. On a host that refuses one of its calls, this tests the fallback. */
import { execFileSync } from 'node:child_process';
import { appendFileSync, closeSync, cpSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { silentLog, Turns } from '../../../src/base/index.ts';
import { objectPath } from '../../../src/blocker/file/layout.ts';
import { NativeReads } from '../../../src/blocker/file/reads/native-reads.ts';
import { loadReadHelper, type ReadHelper } from '../../../src/blocker/file/reads/read-helper.ts';
import { RING_SLOTS } from '../../../src/blocker/file/reads/read-ring.ts';
import { openSmallTransfers } from '../../../src/blocker/file/small-transfers.ts';
import { withSyncThread } from '../../../src/blocker/file/sync/sync-thread.ts';
import { type FileSystem, systemFiles } from '../../../src/blocker/file/system/file-system.ts';
import { WRITE_SLOTS, WriteThread } from '../../../src/blocker/file/write-thread.ts';
import { blockStoreContract } from '../../contract/block-store.ts';
import { done, expectBytes, generationOf, owner, pattern, readOf } from '../../contract/store-support.ts';
import { memoryLog } from '../../support/memory-log.ts';
import { requireTools } from '../../support/tools.ts';
import { ROOT } from '../../tiers.ts';
import { freshDirectory, openFiles, openTwice, removeDirectory } from '../support.ts';

const { EAGAIN, EINVAL } = constants.errno;
const SCRIPT = 'scripts/build-read-helper.sh';
const SOURCE = 'src/blocker/file/native/reads.c';
const BINARY = 'build/archipelago_reads.node';
const PAGE = 4096;

let helper: ReadHelper;
let smallReads: NativeReads;
let writeThread: WriteThread;
let localFiles: FileSystem;
let hasRing = false;
/** Treats every page as missing from the page cache. */
let misses = false;
let poolReads = 0;
let directory: string;

function buildAndLoad(): void {
  execFileSync('sh', [join(ROOT, SCRIPT)]);
  helper = loadReadHelper(ROOT);
  const watched: ReadHelper = {
    ...helper,
    readCached: (...read) => (misses ? -EAGAIN : helper.readCached(...read)),
    openRing(results, completed) {
      const status = helper.openRing(results, completed);
      hasRing = status === 0;
      return status;
    },
  };
  const read: typeof systemFiles.read = (...read) => {
    poolReads++;
    systemFiles.read(...read);
  };
  smallReads = new NativeReads(watched, { read }, silentLog);
  writeThread = new WriteThread(helper);
  localFiles = withSyncThread(systemFiles, helper);
}

function ringTests(): void {
  const readLater = (fd: number) =>
    new Promise((resolve) =>
      smallReads.read(fd, new Uint8Array(PAGE), 0, PAGE, 0, (error, count) => resolve(error?.code ?? count)),
    );

  it('reads without the thread pool, and reports errors as Node does', async () => {
    writeFileSync(join(directory, 'file'), pattern(1, 100));
    const [fd, writeOnly] = [openSync(join(directory, 'file'), 'r'), openSync(join(directory, 'file'), 'a')];
    expect(await Promise.all(Array.from({ length: 32 }, () => readLater(fd)))).toEqual(new Array(32).fill(100));
    expect(poolReads).toBe(hasRing ? 0 : 32);
    expect(await Promise.all([writeOnly, fd].map(readLater))).toEqual(['EBADF', 100]);
    closeSync(fd);
    closeSync(writeOnly);
  });

  it('writes until its queue is full, and reports failed writes', async () => {
    const path = join(directory, 'file');
    const [fd, readOnly] = [openSync(path, 'w'), openSync(path, 'r')];
    const data = pattern(1, WRITE_SLOTS);
    const write = (to: number, at: number) =>
      new Promise((resolve) => writeThread.tryWrite(to, data.subarray(at, at + 1), at, resolve) || resolve('refused'));
    const results = await Promise.all([...Array.from(data, (_, at) => write(fd, at)), write(fd, 0)]);
    expect(results).toEqual([...Array.from(data, () => true), 'refused']);
    expectBytes(readFileSync(path), data);
    expect(await Promise.all([write(readOnly, 0), write(fd, 0)])).toEqual([false, true]);
    closeSync(fd);
    closeSync(readOnly);
  });

  it('refuses a range outside the buffer', () => {
    for (const [offset, length, position] of [
      [0, PAGE + 1, 0],
      [1, PAGE, 0],
      [-1, 1, 0],
      [0, -1, 0],
      [0, 1, -1],
    ] as const) {
      expect(helper.readCached(0, new Uint8Array(PAGE), offset, length, position)).toBe(-EINVAL);
      expect(helper.queueRead(0, new Uint8Array(PAGE), offset, length, position, 0)).toBe(-EINVAL);
    }
  });

  it('reads evicted and partly cached ranges, more than the ring holds, while the object is fenced', async () => {
    const store = await openFiles(directory, { smallReads });
    const object = (await owner(store)).object(generationOf(1), 0);
    const count = 2 * RING_SLOTS;
    const data = pattern(1, 4 * PAGE * count);
    await done((waiter) => object.create(0, data, waiter));
    const path = objectPath(directory, generationOf(1), 0);
    execFileSync('dd', [`of=${path}`, 'oflag=nocache', 'conv=notrunc,fdatasync', 'count=0'], { stdio: 'ignore' });
    const offsets = Array.from({ length: count }, (_, at) => ((at * 37) % count) * 4 * PAGE);
    await Promise.all(offsets.filter((_, at) => at % 4 === 0).map((offset) => readOf(object, offset, PAGE)));
    const reading = Promise.all(offsets.map((offset) => readOf(object, offset + 7, 2 * PAGE)));
    await done((waiter) => object.fence(waiter));
    for (const [at, bytes] of (await reading).entries())
      expectBytes(bytes, data.subarray(offsets[at]! + 7, offsets[at]! + 7 + 2 * PAGE));
    await store.close();
  });
}

function installationTests(): void {
  beforeEach(() => {
    for (const path of [SCRIPT, 'scripts/build-addon.sh', SOURCE, BINARY])
      cpSync(join(ROOT, path), join(directory, path));
  });
  const build = (compiler: string, ...args: string[]) =>
    execFileSync('sh', [join(directory, SCRIPT), ...args], { env: { ...process.env, CC: compiler }, stdio: 'pipe' });
  const expectFallback = (reason: string) => {
    const { log, lines } = memoryLog();
    expect(openSmallTransfers(directory, log)).toEqual({});
    expect(JSON.stringify(lines)).toContain(reason);
  };

  it('is refused when its source has changed, until it is built again', () => {
    build('no-such-compiler');
    appendFileSync(join(directory, SOURCE), '// changed\n');
    expectFallback('built for another version');
    build('cc');
    expect(openSmallTransfers(directory, silentLog).smallReads).toBeInstanceOf(NativeReads);
  });

  it('is optional without a compiler', () => {
    rmSync(join(directory, BINARY));
    build('no-such-compiler', '--if-possible');
    expectFallback('ENOENT');
    expect(() => build('no-such-compiler')).toThrow('there is no C compiler');
  });
}

requireTools(['cc'])('the read helper', () => {
  beforeAll(buildAndLoad);

  describe('by itself', () => {
    beforeEach(() => {
      directory = freshDirectory();
    });
    afterEach(() => removeDirectory(directory));
    describe('on the kernel', ringTests);
    describe('in an installation', installationTests);
  });

  for (const missing of [false, true]) {
    const open = () => {
      misses = missing;
      return openTwice({ smallReads, writeThread, localFiles, neverBlocks: true, takeovers: new Turns() });
    };
    blockStoreContract(missing ? 'file, nothing cached' : 'file', open, { guardsObjects: false, randomRuns: 5 });
  }
});
