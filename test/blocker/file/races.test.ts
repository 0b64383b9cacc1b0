/**
 * Races with other processes, which require a second check: in a takeover, in a reader of a log, and at the end of an
 * owner's sync.
 */
import { existsSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { takeLogOver } from '../../../src/blocker/file/log/takeover.ts';
import type { LogParts } from '../../../src/blocker/file/parts.ts';
import { type FileSystem, systemFiles } from '../../../src/blocker/file/system/file-system.ts';
import { thisProcess } from '../../../src/blocker/file/system/owner-process.ts';
import type { BlockStore } from '../../../src/blocker/index.ts';
import {
  done,
  epochOf,
  expectBytes,
  expectCode,
  generationOf,
  owner,
  pattern,
  volumeId,
} from '../../contract/store-support.ts';
import { FaultySyncs, freshDirectory, openFiles, removeDirectory } from '../support.ts';

const generation = generationOf(7);
const ID = volumeId(1);
let directory: string;
let syncs: FaultySyncs;
let store: BlockStore;

beforeEach(async () => {
  directory = freshDirectory();
  syncs = new FaultySyncs();
  store = await openFiles(directory, { files: syncs.files });
});

afterEach(async () => {
  syncs.resume();
  await store.close();
  removeDirectory(directory);
});

const logOf = (epoch: number) => `${directory}/volumes/0000000000000001/${epoch.toString(16).padStart(16, '0')}`;

async function turns(count: number): Promise<void> {
  for (let i = 0; i < count; i++) await new Promise((resolve) => setImmediate(resolve));
}

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await turns(1);
}

describe('a takeover', () => {
  /** Returns the parts of another process, which runs `meanwhile` just before it writes its new log. */
  function interrupted(meanwhile: (parts: LogParts) => void, files: FileSystem = systemFiles): LogParts {
    const bootId = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
    const parts = {
      directory,
      bootId,
      files,
      process: thisProcess(bootId),
      isDead: () => false,
      isShared: false,
      isAlone: false,
    };
    let looks = 0;
    return {
      ...parts,
      get bootId() {
        if (++looks === 2) meanwhile(parts);
        return bootId;
      },
    };
  }

  it('is refused if a later owner has taken over concurrently', async () => {
    await owner(store, 1, 1);
    const parts = interrupted((later) => void takeLogOver(later, ID, epochOf(4), false));
    expect(() => takeLogOver(parts, ID, epochOf(3), false)).toThrow(expect.objectContaining({ code: 'stale-epoch' }));
  });

  it('that is clean still cancels the fences of an owner that took over concurrently', async () => {
    await owner(store, 1, 1);
    const parts = interrupted((earlier) => void takeLogOver(earlier, ID, epochOf(2), true));
    takeLogOver(parts, ID, epochOf(3), true);
    expect(existsSync(`${logOf(2)}/claims`)).toBe(false);
  });

  // Counterexample: the previous owner checkpoints between the reads of its header and its journal, so that some
  // records are in neither.
  it('reads a header together with its matching journal', async () => {
    const first = await owner(store, 1, 1);
    await first.writeHeader(pattern(1, 100));
    await done((waiter) => first.appendJournal(1, 0, pattern(2, 50), waiter));
    let isCheckpointed = false;
    const readdirSync = (path: string) => {
      if (path === logOf(1) && !isCheckpointed && seen.header) {
        isCheckpointed = true;
        writeFileSync(`${path}/checkpointed`, pattern(3, 100));
        renameSync(`${path}/checkpointed`, `${path}/header`);
        rmSync(`${path}/journal.00000001`);
      }
      return systemFiles.readdirSync(path);
    };
    const seen = { header: false };
    const readFile = (path: string) => {
      if (path === `${logOf(1)}/header`) seen.header = true;
      return systemFiles.readFileSync(path);
    };
    const files = { ...systemFiles, readdirSync, readFileSync: readFile } as FileSystem;
    const { header, segments } = takeLogOver(
      interrupted(() => undefined, files),
      ID,
      epochOf(2),
      false,
    );
    expect(isCheckpointed).toBe(true);
    expectBytes(header as Uint8Array, pattern(3, 100));
    expect(segments).toEqual([]);
  });
});

describe('a reader of a log', () => {
  it('settles a log that its owner has not settled yet', async () => {
    const stopped = await openFiles(directory, { clock: new ManualClock() });
    await stopped.takeOver(ID, epochOf(1), true);
    expect(existsSync(`${logOf(1)}/settled`)).toBe(false);
    await store.readLog(ID);
    expect(existsSync(`${logOf(1)}/settled`)).toBe(true);
    await stopped.close();
  });

  it('waits until a power failure cannot bring back an older header', async () => {
    const volume = await owner(store);
    await volume.writeHeader(pattern(1, 100));
    syncs.log.length = 0;
    await store.readLog(ID);
    expect(syncs.log).toContainEqual(`directory ${logOf(1)}`);
  });

  it('switches to the log of an owner that took over concurrently', async () => {
    await (await owner(store)).sync();
    syncs.holding = new RegExp(`directory ${logOf(1)}$`);
    const reading = store.readLog(ID);
    await until(() => syncs.heldCount === 1);
    await owner(store, 1, 2);
    syncs.resume();
    expect((await reading)?.epoch).toBe(2);
  });

  it('fails if write-back failed for a copy that its owner has not settled yet', async () => {
    const first = await owner(store, 1, 1);
    await first.writeHeader(pattern(1, 100));
    const stopped = await openFiles(directory, { clock: new ManualClock() });
    await stopped.takeOver(ID, epochOf(2), true);
    // Data that failed write-back reads as the old content.
    syncs.doing = (what) => {
      if (what.startsWith(`data ${logOf(2)}/header`)) writeFileSync(`${logOf(2)}/header`, '');
    };
    await expectCode(store.readLog(ID), 'io-error');
    await stopped.close();
  });
});

describe('an owner', () => {
  const wholes = () => syncs.log.filter((line) => line.startsWith('file system')).length;

  it('keeps the unsynced marker for pages that are written during a sync', async () => {
    const volume = await owner(store);
    await volume.sync();
    expect(existsSync(`${logOf(1)}/unsynced`)).toBe(false);
    await volume.writePage(generation, 1, pattern(1, 100));
    expect(existsSync(`${logOf(1)}/unsynced`)).toBe(true);
    syncs.holding = /data .*pages/;
    const sync = volume.sync();
    await until(() => syncs.heldCount === 1);
    await volume.writePage(generation, 2, pattern(1, 100));
    syncs.resume();
    await sync;
    expect(existsSync(`${logOf(1)}/unsynced`)).toBe(true);
    // The next owner makes these pages durable with its first sync.
    const next = await owner(store, 1, 2, true);
    const before = wholes();
    await next.sync();
    expect(wholes()).toBe(before + 1);
  });

  it('syncs the directories of adopted objects', async () => {
    const first = await owner(store, 1, 1);
    await done((waiter) => first.object(generation, 1).create(0, pattern(1, 512), waiter));
    const left = first.unsynced();
    const next = await owner(store, 1, 2, true);
    next.adoptUnsynced(left);
    syncs.log.length = 0;
    await next.sync();
    for (const place of ['blocks', 'blocks/0000000000000007'])
      expect(syncs.log).toContain(`directory ${directory}/${place}`);
  });

  // Counterexample: the kernel reports an error once, to another process that syncs the same file system concurrently.
  it('waits for concurrent syncs of other processes, which may have received its error', async () => {
    await owner(store, 1, 1);
    const bootId = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
    const { pidNamespace, pid, startTime } = thisProcess(bootId);
    const marker = `${directory}/syncs/running.${[bootId, pidNamespace, pid, startTime, 'another', 1].join('.')}`;
    writeFileSync(marker, '');
    const next = await owner(store, 1, 2, false);
    let isDurable = false;
    const sync = next.sync().then(() => {
      isDurable = true;
    });
    await until(() => syncs.log.some((what) => what.startsWith('file system')));
    await turns(100);
    expect(isDurable).toBe(false);
    rmSync(marker);
    await sync;
  });

  // Counterexample: the process is killed at this point, and the next owners count its marker as a failed sync.
  it('has no marker of a file system sync whose child process has not started', async () => {
    await owner(store, 1, 1);
    syncs.holding = /^file system/;
    const sync = (await owner(store, 1, 2, false)).sync();
    await until(() => syncs.log.some((what) => what.startsWith('file system')));
    const markers = readdirSync(`${directory}/syncs`);
    syncs.resume();
    await sync;
    expect(markers.filter((name) => name.startsWith('running'))).toEqual([]);
  });

  it('does not count a sync that a power failure interrupted as failed', async () => {
    await owner(store, 1, 1);
    writeFileSync(`${directory}/syncs/running.earlier-boot.pid:[1].1.1.another.1`, '');
    const next = await owner(store, 1, 2, false);
    await next.sync();
    expect(readdirSync(`${directory}/syncs`).filter((name) => /failed|earlier-boot/.test(name))).toEqual([]);
  });

  it('closes only after its operations in flight have completed', async () => {
    const volume = await owner(store);
    let isWritten = false;
    const write = done((waiter) => volume.object(generation, 1).create(0, pattern(1, 8 << 20), waiter)).then(() => {
      isWritten = true;
    });
    await volume.close();
    await turns(1);
    expect(isWritten).toBe(true);
    await write;
  });

  it('syncs the last records of a segment that was left during a sync', async () => {
    const volume = await owner(store);
    const append = (segment: number, position: number) =>
      done((waiter) => volume.appendJournal(segment, position, pattern(1, 100), waiter));
    await volume.sync();
    await append(1, 0);
    syncs.holding = /journal/;
    const running = volume.sync();
    await until(() => syncs.heldCount === 1);
    await append(1, 100);
    await append(2, 0);
    syncs.resume();
    await running;
    syncs.log.length = 0;
    await volume.sync();
    expect(syncs.log).toContain(`data ${logOf(1)}/journal.00000001`);
  });

  it('truncates the remains of a failed journal append', async () => {
    let isFailing = false;
    const writeSync = ((...args: Parameters<FileSystem['writeSync']>) => {
      const written = systemFiles.writeSync(...args);
      if (isFailing) throw Object.assign(new Error('planted'), { code: 'EIO' });
      return written;
    }) as FileSystem['writeSync'];
    const faulty = await openFiles(directory, { files: { ...systemFiles, writeSync } });
    const volume = await owner(faulty);
    await done((waiter) => volume.appendJournal(1, 0, pattern(1, 100), waiter));
    isFailing = true;
    await expectCode(
      done((waiter) => volume.appendJournal(1, 100, pattern(2, 100), waiter)),
      'io-error',
    );
    isFailing = false;
    await done((waiter) => volume.appendJournal(1, 100, new Uint8Array(0), waiter));
    expect(statSync(`${logOf(1)}/journal.00000001`).size).toBe(100);
    await faulty.close();
  });
});
