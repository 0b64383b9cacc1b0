/** Planted bugs of the file driver. Most omit or reorder a sync or a fencing step. */
import { constants } from 'node:fs';
import { cacheName } from '../../../src/blocker/file/layout.ts';
import type { FileVolumeStore } from '../../../src/blocker/file/volume-store.ts';
import type { StoreWaiter } from '../../../src/blocker/index.ts';
import type { PlantedBug } from '../scenario.ts';
import type { Hooks } from '../volume/setting.ts';
import type { FileCalls } from './calls.ts';

export interface FileBug extends PlantedBug {
  /** Patches the file calls of each process. */
  readonly calls?: (calls: FileCalls) => void;
  readonly hooks?: Hooks;
  /** The bug shows only with write-back errors. */
  readonly losesWrites?: true;
  /** The bug needs several hosts that share one directory. */
  readonly isShared?: true;
  /** The bug shows only if the rename that completes a fence can stall until after a takeover. */
  readonly stallsClaims?: true;
}

const { O_DSYNC } = constants;
const LOG_FILE = /^(.*\/volumes\/\w+\/\w+)\/(header|journal\.\w+)$/;
const LOG = /\/volumes\/\w+\/\w+$/;
const VOLUME = /\/volumes\/\w+$/;

/** Returns a patch that skips the syncs of matching paths and reports success. */
function without(pattern: RegExp): (calls: FileCalls) => void {
  return (calls) => {
    for (const kind of ['fdatasync', 'fsync'] as const) {
      const sync = calls[kind];
      calls[kind] = (fd, done) => {
        if (pattern.test(calls.pathOf(fd))) void calls.promise(() => undefined).then(() => done(null));
        else sync(fd, done);
      };
    }
  };
}

export const BUGS: readonly FileBug[] = [
  {
    name: 'log-complete-before-its-files',
    mistake: 'a log counts as complete before its files are durable',
    seed: 68,
    caughtBy: 'corrupt',
    calls(calls) {
      const sync = calls.fdatasync;
      calls.fdatasync = (fd, done) => {
        const log = LOG_FILE.exec(calls.pathOf(fd))?.[1];
        if (log !== undefined && !calls.readdirSync(log).includes('settled')) calls.writeFileSync(`${log}/settled`, '');
        sync(fd, done);
      };
    },
  },
  {
    name: 'former-log-removed-too-early',
    mistake: "the previous log is deleted before the new log's directory entry is durable",
    seed: 23,
    caughtBy: 'flushed-survives-power-loss',
    calls(calls) {
      const sync = calls.fsync;
      calls.fsync = (fd, done) => {
        const volume = calls.pathOf(fd);
        const logs = VOLUME.test(volume) ? calls.readdirSync(volume).sort() : [];
        for (const log of logs.slice(0, -1)) calls.rmSync(`${volume}/${log}`, { recursive: true });
        sync(fd, done);
      };
    },
  },
  {
    name: 'write-under-way-left-out-of-flush',
    mistake: 'a write is marked as unsynced when it starts instead of when it completes',
    seed: 23,
    caughtBy: 'flushed-survives-power-loss',
    hooks: {
      map(map) {
        const store = map.store as FileVolumeStore;
        const object = store.object.bind(store);
        store.object = (...name) => {
          const file = object(...name);
          markEarly(store, file as unknown as FileInside);
          return file;
        };
      },
    },
  },
  {
    name: 'claim-renamed-before-sync',
    mistake: 'a fencing copy is renamed into place before it is durable',
    seed: 6,
    caughtBy: 'flushed-survives-power-loss',
    calls: without(/\/claims\//),
  },
  {
    name: 'header-renamed-before-sync',
    mistake: 'a header is replaced by one that is not durable',
    seed: 6,
    caughtBy: 'corrupt',
    calls: without(/\/header\.new$/),
  },
  {
    name: 'names-of-objects-not-synced',
    mistake: 'a flush does not sync the directories of new objects',
    seed: 47,
    caughtBy: 'flushed-survives-power-loss',
    calls: without(/\/blocks(\/\w+)?$/),
  },
  {
    name: 'nothing-inherited',
    mistake: 'the data that a dead owner left in the page cache is not synced',
    seed: 38,
    caughtBy: 'flushed-survives-power-loss',
    calls(calls) {
      calls.syncfs = () => calls.promise(() => undefined);
    },
  },
  {
    name: 'claims-of-former-owners-go-on',
    mistake: 'a takeover does not abort the in-flight fencing of previous owners',
    seed: 29,
    caughtBy: 'acknowledged-survives-death',
    stallsClaims: true,
    calls(calls) {
      const [remove, removeDirectory] = [calls.rmSync.bind(calls), calls.rmdirSync.bind(calls)];
      // The fencing copies also survive the removal of the previous log, which would abort the fencing too. Only
      // removing the whole volume still works.
      let removesVolume = false;
      calls.rmSync = (path, options) => {
        if (VOLUME.test(path)) removesVolume = true;
        if (removesVolume || !path.includes('/claims/')) remove(path, options);
        if (VOLUME.test(path)) removesVolume = false;
      };
      const unlink = calls.unlinkSync.bind(calls);
      calls.unlinkSync = (path) => (!removesVolume && path.includes('/claims/')) || unlink(path);
      calls.rmdirSync = (path) => (!removesVolume && path.endsWith('/claims')) || removeDirectory(path);
    },
  },
  {
    name: 'later-owner-not-looked-for',
    mistake: 'an owner opens an object by name without checking for a later owner',
    seed: 165,
    caughtBy: 'acknowledged-survives-death',
    hooks: {
      map(map) {
        (map.store as FileVolumeStore).supersededNow = () => null;
      },
    },
  },
  {
    name: 'log-of-another-boot-trusted',
    mistake: 'a log that was not complete when the power failed is used',
    seed: 8,
    caughtBy: 'flushed-survives-power-loss',
    calls(calls) {
      const read = calls.readdirSync.bind(calls);
      const ours = cacheName(calls.bootId, calls.mountOf());
      calls.readdirSync = (path) => (LOG.test(path) ? [...read(path), ours] : read(path));
    },
  },
  {
    name: 'remount-not-noticed',
    mistake: 'the page cache is assumed to be intact until a reboot, even after a remount',
    seed: 3,
    caughtBy: 'acknowledged-survives-death',
    calls(calls) {
      calls.mountOf = () => 'the same';
    },
  },
  {
    name: 'mount-noted-too-early',
    mistake: 'a copied log is marked with the current mount before its owner has recorded the takeover',
    seed: 6,
    caughtBy: 'flushed-survives-power-loss',
    calls(calls) {
      const write = calls.writeFileSync.bind(calls);
      const ours = cacheName(calls.bootId, calls.mountOf());
      calls.writeFileSync = (path, data) => write(path.replace(/cache\.[^/]*$/, ours), data);
    },
  },
  {
    name: 'failed-whole-sync-forgotten',
    losesWrites: true,
    mistake: 'a file system sync does not check whether another process has consumed a write-back error',
    seed: 417,
    caughtBy: 'flushed-survives-power-loss',
    calls(calls) {
      const read = calls.readdirSync.bind(calls);
      calls.readdirSync = (path) => (path.endsWith('/syncs') ? [] : read(path));
    },
  },
  {
    name: 'unsynced-object-closed',
    losesWrites: true,
    mistake: 'an unsynced object is closed, and the next sync does not include the whole file system',
    seed: 1659,
    caughtBy: 'reads-are-current',
    hooks: {
      map(map) {
        const store = map.store as FileVolumeStore;
        store.closingUnsynced = () => undefined;
      },
    },
  },
  {
    name: 'damaged-copy-used',
    losesWrites: true,
    mistake: 'a copied log is used although the page cache has dropped part of it',
    seed: 147,
    caughtBy: 'corrupt',
    calls(calls) {
      const write = calls.writeFileSync.bind(calls);
      calls.writeFileSync = (path, data) =>
        write(path, path.endsWith('/owner') ? JSON.stringify({ ...JSON.parse(`${data}`), copied: null }) : data);
    },
  },
  {
    name: 'written-to-own-cache',
    isShared: true,
    mistake: "a write is acknowledged while it is only in the client host's page cache",
    seed: 1,
    caughtBy: 'acknowledged-survives-death',
    calls(calls) {
      const [openSync, open] = [calls.openSync.bind(calls), calls.open];
      calls.openSync = (path, flags) => openSync(path, flags & ~O_DSYNC);
      calls.open = (path, flags, mode, done) => open(path, flags & ~O_DSYNC, mode, done);
    },
  },
  {
    name: 'other-host-taken-for-dead',
    isShared: true,
    mistake: 'an owner counts as dead because its log names another boot',
    seed: 52,
    caughtBy: 'reads-are-current',
    calls(calls) {
      const read = calls.readdirSync.bind(calls);
      const ours = cacheName(calls.bootId, 'shared');
      calls.readdirSync = (path) => (LOG.test(path) ? [...read(path), ours] : read(path));
    },
  },
];

interface FileInside {
  dirty: boolean;
  later(
    descriptor: unknown,
    what: string,
    offset: number,
    length: number,
    waiter: StoreWaiter,
  ): (error: NodeJS.ErrnoException | null) => void;
}

function markEarly(store: FileVolumeStore, file: FileInside): void {
  if (Object.hasOwn(file, 'later')) return;
  const later = file.later.bind(file);
  const changed = store.changed.bind(store);
  file.later = (descriptor, what, offset, length, waiter) => {
    if (!file.dirty) changed(file as never);
    const end = later(descriptor, what, offset, length, {
      storeDone(error) {
        store.changed = changed;
        waiter.storeDone(error);
      },
    });
    return (error) => {
      store.changed = () => undefined;
      end(error);
    };
  };
}

export const AGED_BUGS: readonly FileBug[] = [
  {
    name: 'fence-copy-ends-at-hole',
    mistake: 'the copy that fences an object lacks the data after its first inner hole',
    seed: 5,
    caughtBy: 'reads-are-current',
    calls(calls) {
      const write = calls.writeSync.bind(calls);
      calls.writeSync = (fd, data, offset, length, position) => {
        const { size } = calls.fstatSync(fd);
        const isAfterHole = calls.pathOf(fd).includes('/claims/') && size > 0 && position > size;
        return isAfterHole ? length : write(fd, data, offset, length, position);
      };
    },
  },
];
