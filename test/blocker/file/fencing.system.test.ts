/** Fencing in the file driver: private copies, and the proof that a process is dead. */
import { fork, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { takeLogOver } from '../../../src/blocker/file/log/takeover.ts';
import type { LogParts } from '../../../src/blocker/file/parts.ts';
import { systemFiles } from '../../../src/blocker/file/system/file-system.ts';
import { isDead, type OwnerProcess, parseOwner, thisProcess } from '../../../src/blocker/file/system/owner-process.ts';
import type { BlockStore, FileStoreOptions } from '../../../src/blocker/index.ts';
import {
  done,
  epochOf,
  expectBytes,
  expectCode,
  generationOf,
  joined,
  owner,
  pattern,
  readOf,
  volumeId,
  zeros,
} from '../../contract/store-support.ts';
import { filesSyncing, freshDirectory, openFiles, removeDirectory } from '../support.ts';

const generation = generationOf(7);
let directory: string;
let stores: BlockStore[];

beforeEach(() => {
  directory = freshDirectory();
  stores = [];
});
afterEach(async () => {
  await Promise.all(stores.map((store) => store.close()));
  removeDirectory(directory);
});

async function daemon(options: Partial<FileStoreOptions> = {}, at = directory): Promise<BlockStore> {
  const store = await openFiles(at, options);
  stores.push(store);
  return store;
}

const objectFile = () => `${directory}/blocks/0000000000000007/00000001`;
const logOf = (epoch: number) => `${directory}/volumes/0000000000000001/${epoch.toString(16).padStart(16, '0')}`;

/** Blocks the syncs of the copies that a fence makes. */
class PausedFences {
  readonly paused: Promise<void>;
  private tellPaused: () => void = () => undefined;
  resume: () => void = () => undefined;
  private readonly resumed: Promise<void>;

  constructor() {
    this.paused = new Promise((resolve) => (this.tellPaused = resolve));
    this.resumed = new Promise((resolve) => (this.resume = resolve));
  }

  readonly files = filesSyncing(async (what, sync) => {
    if (what.includes('/claims/')) {
      this.tellPaused();
      await this.resumed;
    }
    return sync();
  });
}

describe('a fence', () => {
  it('leaves open descriptors pointing at the old file', async () => {
    const [old, now] = [await owner(await daemon(), 1, 1), await owner(await daemon(), 1, 2, false)];
    const handle = old.object(generation, 1);
    await done((waiter) => handle.create(0, pattern(1, 4096), waiter));
    const before = statSync(objectFile()).ino;
    await done((waiter) => now.object(generation, 1).fence(waiter));
    expect(statSync(objectFile()).ino).not.toBe(before);
    await done((waiter) => handle.write(0, pattern(2, 4096), waiter));
    expectBytes(readFileSync(objectFile()), pattern(1, 4096));
    expectBytes(await readOf(now.object(generation, 1), 0, 4096), pattern(1, 4096));
    expect(readdirSync(`${logOf(2)}/claims`)).toEqual([]);
    expect(existsSync(`${logOf(1)}/claims`)).toBe(false);
  });

  it('preserves holes', async () => {
    const [old, now] = [await owner(await daemon(), 1, 1), await owner(await daemon(), 1, 2, false)];
    await done((waiter) => old.object(generation, 1).create(3 << 20, pattern(1, 4096), waiter));
    await done((waiter) => now.object(generation, 1).fence(waiter));
    const { blocks, size } = statSync(objectFile());
    expect(blocks * 512).toBeLessThan(size / 4);
    expectBytes(await readOf(now.object(generation, 1), (3 << 20) - 512, 1024), joined(zeros(512), pattern(1, 512)));
  });

  it("copies only after this owner's writes in flight have completed", async () => {
    const now = await owner(await daemon());
    const handle = now.object(generation, 1);
    const size = 8 << 20;
    await done((waiter) => handle.create(0, pattern(9, 3 * size), waiter));
    for (let round = 1; round <= 3; round++) {
      const data = pattern(round, size);
      // Write from the end to the start, because the copy runs from the start to the end.
      const writing = [2, 1, 0].map((place) => done((waiter) => handle.write(place * size, data, waiter)));
      await Promise.all([...writing, done((waiter) => handle.fence(waiter))]);
      expectBytes(await readOf(handle, 0, 3 * size), joined(data, data, data));
    }
  });

  it('that is paused before its rename has no effect after a takeover, and leaves no file', async () => {
    const fences = new PausedFences();
    const [a, b, c] = [await daemon(), await daemon({ files: fences.files }), await daemon()];
    const first = await owner(a, 1, 1);
    await done((waiter) => first.object(generation, 1).create(0, pattern(1, 4096), waiter));
    const second = await owner(b, 1, 2, false);
    const fencing = expectCode(
      done((waiter) => second.object(generation, 1).fence(waiter)),
      'stale-epoch',
    );
    await fences.paused;
    expect(readdirSync(`${logOf(2)}/claims`)).toHaveLength(1);
    const third = await owner(c, 1, 3, false);
    await done((waiter) => third.object(generation, 1).fence(waiter));
    await done((waiter) => third.object(generation, 1).write(0, pattern(3, 512), waiter));
    fences.resume();
    await fencing;
    expectBytes(readFileSync(objectFile()), joined(pattern(3, 512), pattern(1, 4096).slice(512)));
    await expectCode(readOf(second.object(generation, 1), 0, 512), 'stale-epoch');
    expect(existsSync(`${logOf(2)}/claims`)).toBe(false);
  });

  it('that is still in flight has no effect even after a clean takeover', async () => {
    const fences = new PausedFences();
    const [a, b, c] = [await daemon(), await daemon({ files: fences.files }), await daemon()];
    const first = await owner(a, 1, 1);
    await done((waiter) => first.object(generation, 1).create(0, pattern(1, 4096), waiter));
    const second = await owner(b, 1, 2, false);
    const fencing = expectCode(
      done((waiter) => second.object(generation, 1).fence(waiter)),
      'stale-epoch',
    );
    await fences.paused;
    const third = await owner(c, 1, 3, true);
    expect(existsSync(`${logOf(2)}/claims`)).toBe(false);
    await done((waiter) => third.object(generation, 1).write(0, pattern(3, 512), waiter));
    fences.resume();
    await fencing;
    expectBytes(readFileSync(objectFile()), joined(pattern(3, 512), pattern(1, 4096).slice(512)));
  });

  it("directory of a drained owner stays until the next owner's log is durable", async () => {
    // With a stopped clock, the log settles only when the test syncs it.
    const stopped = await daemon({ clock: new ManualClock() });
    const first = await owner(await daemon(), 1, 1);
    // Otherwise its own settling could add a file to the log during the removal.
    await first.sync();
    const second = await owner(stopped, 1, 2, true);
    expect(existsSync(`${logOf(1)}/claims`)).toBe(true);
    await second.sync();
    expect(existsSync(logOf(1))).toBe(false);
    await first.close();
  });

  it('whose sync fails leaves the object unchanged, and can be retried', async () => {
    let failures = 1;
    const files = filesSyncing((what, sync) =>
      what.includes('/claims/') && failures-- > 0
        ? Promise.reject(Object.assign(new Error('planted'), { code: 'EIO' }))
        : sync(),
    );
    const [old, now] = [await owner(await daemon(), 1, 1), await owner(await daemon({ files }), 1, 2, false)];
    await done((waiter) => old.object(generation, 1).create(0, pattern(1, 4096), waiter));
    const handle = now.object(generation, 1);
    await expectCode(
      done((waiter) => handle.fence(waiter)),
      'io-error',
    );
    expect(readdirSync(`${logOf(2)}/claims`)).toEqual([]);
    expectBytes(await readOf(handle, 0, 4096), pattern(1, 4096));
    await done((waiter) => handle.fence(waiter));
    expectBytes(await readOf(handle, 0, 4096), pattern(1, 4096));
  });

  it('reports the object as unsynced until its directory entry is durable', async () => {
    const [old, now] = [await owner(await daemon(), 1, 1), await owner(await daemon(), 1, 2, false)];
    await done((waiter) => old.object(generation, 1).create(0, pattern(1, 4096), waiter));
    await done((waiter) => now.object(generation, 1).fence(waiter));
    expect(now.unsynced()).toEqual([{ generation, index: 1 }]);
    await now.sync();
    expect(now.unsynced()).toEqual([]);
  });
});

describe("an owner's process", () => {
  const us = thisProcess('boot');
  const they = (change: Partial<OwnerProcess>): OwnerProcess => ({ ...us, store: 'another', ...change });

  it.each([
    ['is this process', {}, false],
    ['ran before the last reboot', { bootId: 'before' }, true],
    ['is in another pid namespace', { pidNamespace: 'pid:[1]', pid: 2 ** 22 + 1 }, false],
    ['has an unused pid', { pid: 2 ** 22 + 1 }, true],
    ['has a pid that another process has got since', { startTime: '1' }, true],
    [
      'belongs to another user',
      { pid: 1, startTime: readFileSync('/proc/1/stat', 'latin1').split(') ')[1]?.split(' ')[19] ?? '' },
      false,
    ],
  ])('%s', (_name, change, dead) => {
    expect(isDead(they(change), us)).toBe(dead);
  });

  it('is parsed from a valid owner record only', () => {
    expect(parseOwner(JSON.stringify(us))).toEqual(us);
    for (const text of [
      null,
      '',
      '{',
      'null',
      '[]',
      '{}',
      JSON.stringify({ ...us, pid: 'x' }),
      JSON.stringify({ ...us, pid: -1 }),
    ]) {
      expect(parseOwner(text)).toBeNull();
    }
  });

  it('counts as alive while it is a zombie', async () => {
    // The child must not end before the `exec`, or the shell could reap it.
    const script = 'until grep -qx sleep /proc/$$/comm || ! kill -0 $$; do :; done & echo $!; exec sleep 60';
    const shell = spawn('sh', ['-c', script], { stdio: ['ignore', 'pipe', 'inherit'] });
    try {
      const [line] = (await once(shell.stdout, 'data')) as [Buffer];
      const pid = Number(line.toString());
      const stat = () => readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ')[1]?.split(' ') ?? [];
      while (stat()[0] !== 'Z') await new Promise((resolve) => setImmediate(resolve));
      expect(isDead(they({ pid, startTime: stat()[19] as string }), us)).toBe(false);
    } finally {
      shell.kill();
    }
  });

  it('counts as alive while it is paused', async () => {
    const child = fork(new URL('other-process.ts', import.meta.url), [directory, 'cluster', 'work'], {
      stdio: 'inherit',
    });
    const exited = once(child, 'exit');
    await once(child, 'message');
    child.kill('SIGSTOP');
    const store = await daemon();
    expect((await store.takeOver(volumeId(1), epochOf(2), false)).quiet).toBe(false);
    child.kill('SIGKILL');
    await exited;
  });

  it('is dead if it was killed', async () => {
    const child = fork(new URL('other-process.ts', import.meta.url), [directory, 'cluster', 'work'], {
      stdio: 'inherit',
    });
    const exited = once(child, 'exit');
    await once(child, 'message');
    child.kill('SIGKILL');
    await exited;
    expect((await (await daemon()).takeOver(volumeId(1), epochOf(2), false)).quiet).toBe(true);
  });
});

describe('a takeover', () => {
  it('reports an owner that installed its log concurrently', async () => {
    await owner(await daemon(), 1, 1);
    const bootId = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
    const process = thisProcess(bootId);
    const parts: LogParts = {
      directory,
      bootId,
      files: systemFiles,
      process,
      isDead: (owner) => isDead(owner, process),
      isShared: false,
      isAlone: false,
    };
    let looks = 0;
    const interrupted = {
      ...parts,
      // This is read once for the source log, and then for the new log.
      get bootId() {
        if (++looks === 2) takeLogOver(parts, volumeId(1), epochOf(2), true);
        return bootId;
      },
    };
    const { predecessor } = takeLogOver(interrupted, volumeId(1), epochOf(3), false);
    expect(predecessor).toEqual({ epoch: 2, process: null, isDead: false });
    expect(takeLogOver(parts, volumeId(1), epochOf(4), false).predecessor).toMatchObject({ epoch: 3, isDead: false });
  });
});
