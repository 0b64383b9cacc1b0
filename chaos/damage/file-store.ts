/** The `file` store in a temporary directory. */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import type { Clock } from '../../src/base/index.ts';
import { withEncryption } from '../../src/blocker/encryption/with-encryption.ts';
import { backupPartsIn } from '../../src/blocker/file/backup-parts.ts';
import { storeIn } from '../../src/blocker/file/store.ts';
import { thisProcess } from '../../src/blocker/file/system/owner-process.ts';
import {
  checkFileStore,
  KEY_DIRECTORIES,
  type NodeStore,
  openFileStore,
  type UserKey,
} from '../../src/blocker/index.ts';
import { filesBelow } from '../process/store-files.ts';
import { CLUSTER_ID } from './cluster.ts';
import { inlineFiles as files } from './inline-files.ts';
import type { ObjectKind, RawObject, StoreImage, SweptStore } from './store.ts';

/** The driver starts no work by itself, so the files that exist do not depend on the speed of the machine. */
const STOPPED_CLOCK: Clock = { nowMs: () => 0, wallMs: () => 0, setTimer: () => ({ cancel: () => undefined }) };

export class SweptFiles implements SweptStore {
  readonly isExact = false;
  readonly hasWriteLogs = false;
  readonly key: UserKey | undefined;
  private readonly directory = mkdtempSync(join(tmpdir(), 'archipelago-damage-'));
  /** All nodes run in this process, so the pid does not show which of them are dead. */
  private readonly running = new Set<string>();
  private boots = 0;

  constructor(key?: UserKey) {
    this.key = key;
  }

  async open(mustExist: boolean): Promise<NodeStore> {
    const { directory, running } = this;
    if (mustExist) await checkFileStore(directory, CLUSTER_ID);
    const options = { directory, clusterId: CLUSTER_ID, clock: STOPPED_CLOCK, sharedDirectory: false, files };
    const opened = await openFileStore({ ...options, key: this.key });
    const { readStatusRecord, removeStatusRecord, writeStatusRecord, incarnation, beginIncarnation, keys } = opened;
    const process = thisProcess(`boot ${this.boots}`);
    const store = storeIn(options, {
      bootId: process.bootId,
      files,
      process,
      isDead: (owner) => !running.has(owner.store),
    });
    const closeStore = store.close.bind(store);
    running.add(process.store);
    const close = async () => {
      await Promise.all([closeStore(), opened.close()]).finally(() => running.delete(process.store));
    };
    const driver = Object.assign(store, {
      readStatusRecord,
      removeStatusRecord,
      writeStatusRecord,
      incarnation,
      beginIncarnation,
      backups: backupPartsIn(files, directory),
      close,
    });
    return withEncryption(driver, keys);
  }

  reboot(): void {
    this.boots++;
  }

  async save(): Promise<StoreImage> {
    return new Map(
      filesBelow(this.directory).map((path) => [
        relative(this.directory, path),
        { data: readFileSync(path), attributes: {} },
      ]),
    );
  }

  async load(image: StoreImage): Promise<void> {
    this.boots = 0;
    await this.dispose();
    for (const [name, object] of image) await this.set(name, object);
  }

  async get(name: string): Promise<RawObject | null> {
    const path = join(this.directory, name);
    return existsSync(path) ? { data: readFileSync(path), attributes: {} } : null;
  }

  async set(name: string, object: RawObject | null): Promise<void> {
    const path = join(this.directory, name);
    if (object === null) return rmSync(path);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, object.data);
  }

  segmentOf(name: string) {
    const [, log, segment] = /^volumes\/(\w+)\/\w+\/journal\.(\w+)$/.exec(name) ?? [];
    return log === undefined ? null : { log: Number.parseInt(log, 16), segment: Number.parseInt(segment!, 16) };
  }

  kindOf(name: string): ObjectKind {
    if (name.startsWith('blocks/')) return 'block';
    if (name.startsWith('volumes/')) return 'log';
    if (name.startsWith('notes/')) return 'note';
    if (KEY_DIRECTORIES.includes(dirname(name))) return 'key slot';
    return name.startsWith('registry/') && !/\.0+$/.test(name) ? 'backup increment' : 'other';
  }

  async dispose(): Promise<void> {
    rmSync(this.directory, { recursive: true, force: true });
  }
}
