/** The native read helper on the real kernel. On a host that refuses one of its calls, this tests the fallback. */
import { execFileSync } from 'node:child_process';
import { appendFileSync, closeSync, cpSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { silentLog } from '../../../src/base/index.ts';
import { objectPath } from '../../../src/blocker/file/layout.ts';
import { NativeReads, openSmallReads } from '../../../src/blocker/file/reads/native-reads.ts';
import { loadReadHelper, type ReadHelper } from '../../../src/blocker/file/reads/read-helper.ts';
import { RING_SLOTS } from '../../../src/blocker/file/reads/read-ring.ts';
import { TimedReads } from '../../../src/blocker/file/reads/small-reads.ts';
import { systemFiles } from '../../../src/blocker/file/system/file-system.ts';
import { blockStoreContract } from '../../contract/block-store.ts';
import { done, expectBytes, generationOf, owner, pattern, readOf } from '../../contract/store-support.ts';
import { memoryLog } from '../../support/memory-log.ts';
import { requireTools } from '../../support/tools.ts';
import { ROOT } from '../../tiers.ts';
import { freshDirectory, openFiles, openTwice, realClock, removeDirectory } from '../support.ts';

const { EAGAIN, EINVAL } = constants.errno;
const SCRIPT = 'scripts/build-read-helper.sh';
const SOURCE = 'src/blocker/file/native/reads.c';
const BINARY = 'build/archipelago_reads.node';
const PAGE = 4096;

let helper: ReadHelper;
let smallReads: NativeReads;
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
  const timed = new TimedReads(systemFiles, realClock);
  const read: typeof timed.read = (...read) => {
    poolReads++;
    timed.read(...read);
  };
  smallReads = new NativeReads(watched, { tryRead: (...read) => timed.tryRead(...read), read }, silentLog);
}

function ringTests(): void {
  const readLater = (fd: number) =>
    new Promise((resolve) =>
      smallReads.read(fd, new Uint8Array(PAGE), 0, PAGE, 0, (error, count) => resolve(error?.code ?? count)),
    );

  // This test precedes those in which a file system without RWF_NOWAIT would turn the ring off.
  it('reads without the thread pool, and reports errors as Node does', async () => {
    writeFileSync(join(directory, 'file'), pattern(1, 100));
    const [fd, writeOnly] = [openSync(join(directory, 'file'), 'r'), openSync(join(directory, 'file'), 'a')];
    expect(await Promise.all(Array.from({ length: 32 }, () => readLater(fd)))).toEqual(new Array(32).fill(100));
    expect(poolReads).toBe(hasRing ? 0 : 32);
    expect(await Promise.all([writeOnly, fd].map(readLater))).toEqual(['EBADF', 100]);
    closeSync(fd);
    closeSync(writeOnly);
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
    for (const path of [SCRIPT, SOURCE, BINARY]) cpSync(join(ROOT, path), join(directory, path));
  });
  const build = (compiler: string, ...args: string[]) =>
    execFileSync('sh', [join(directory, SCRIPT), ...args], { env: { ...process.env, CC: compiler }, stdio: 'pipe' });
  const expectFallback = (reason: string) => {
    const { log, lines } = memoryLog();
    expect(openSmallReads(directory, realClock, log)).toBeInstanceOf(TimedReads);
    expect(JSON.stringify(lines)).toContain(reason);
  };

  it('is refused when its source has changed, until it is built again', () => {
    build('no-such-compiler');
    appendFileSync(join(directory, SOURCE), '// changed\n');
    expectFallback('built for another version');
    build('cc');
    expect(openSmallReads(directory, realClock, silentLog)).toBeInstanceOf(NativeReads);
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
      return openTwice({ smallReads });
    };
    blockStoreContract(missing ? 'file, nothing cached' : 'file', open, { guardsObjects: false, randomRuns: 5 });
  }
});
