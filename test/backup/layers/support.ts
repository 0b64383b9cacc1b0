/** Backups of a sparse disk in memory, which may be huge. */
import { createCipheriv, hash } from 'node:crypto';
import { onTestFinished, vi } from 'vitest';
import { MemoryFiles } from '../../../chaos/fixtures/memory-target.ts';
import type { AdminClient } from '../../../src/api/client/client.ts';
import { NO_DAMAGE, type SnapshotDamage } from '../../../src/api/client/snapshot-damage.ts';
import { type BackupRequest, createBackup } from '../../../src/backup/create/create.ts';
import { PAGE_BYTES } from '../../../src/backup/layers/format.ts';
import { removeBackups } from '../../../src/backup/prune/remove.ts';
import { salvaging } from '../../../src/backup/salvage/salvage.ts';
import type { JobContext } from '../../../src/backup/session.ts';
import { verifyBackups } from '../../../src/backup/verify/verify.ts';
import { HiddenVolume } from '../../../src/backup/volumes/hidden-volume.ts';
import { requireManifest } from '../../../src/backup/volumes/reading.ts';
import type { Prng } from '../../../src/base/index.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { type Session, sessionOf } from '../fake-node.ts';
import { contextOf } from '../support.ts';

export const CHUNK_BYTES = 64 * 1024;
export const REGION_BYTES = 1024 * CHUNK_BYTES;

/** Like a map, it identifies the data of a page by its object. */
export class SparseDisk {
  sizeBytes: number;
  readBytes = 0;
  readonly pages: Map<number, Buffer>;

  constructor(sizeBytes: number, pages = new Map<number, Buffer>()) {
    this.sizeBytes = sizeBytes;
    this.pages = new Map(pages);
  }

  clone = () => new SparseDisk(this.sizeBytes, this.pages);

  async read(offset: number, length: number) {
    if (offset + length > this.sizeBytes) throw new Error('a read beyond the end');
    this.readBytes += length;
    const data = Buffer.allocUnsafeSlow(length).fill(0);
    for (let at = 0; at < length; at += PAGE_BYTES) this.pages.get((offset + at) / PAGE_BYTES)?.copy(data, at);
    return data;
  }

  async write(offset: number, data: Uint8Array) {
    if (offset + data.length > this.sizeBytes) throw new Error('a write beyond the end');
    for (let at = 0; at < data.length; at += PAGE_BYTES)
      this.pages.set((offset + at) / PAGE_BYTES, Buffer.concat([data.subarray(at, at + PAGE_BYTES)], PAGE_BYTES));
  }

  async zero(offset: number, length: number) {
    for (const page of this.pages.keys())
      if (page * PAGE_BYTES >= offset && page * PAGE_BYTES < offset + length) this.pages.delete(page);
  }

  /** Moves the data of these pages without changing it, as a merge does. */
  merge(offset: number, length: number) {
    for (const [page, data] of this.pages)
      if (page * PAGE_BYTES >= offset && page * PAGE_BYTES < offset + length) this.pages.set(page, Buffer.from(data));
  }

  resize(sizeBytes: number) {
    const [last, rest] = [Math.floor(sizeBytes / PAGE_BYTES), sizeBytes % PAGE_BYTES];
    const cut = this.pages.get(last);
    for (const page of this.pages.keys()) if (page >= last) this.pages.delete(page);
    if (cut && rest > 0) this.pages.set(last, Buffer.concat([cut.subarray(0, rest)], PAGE_BYTES));
    this.sizeBytes = sizeBytes;
  }

  /** Returns the offsets of the pages whose data differs. */
  differences(other: SparseDisk): number[] {
    const zeros = Buffer.alloc(PAGE_BYTES);
    const pages = [...new Set([...this.pages.keys(), ...other.pages.keys()])].sort((a, b) => a - b);
    const differing = pages.filter((page) => !(this.pages.get(page) ?? zeros).equals(other.pages.get(page) ?? zeros));
    return [...differing.map((page) => page * PAGE_BYTES), ...(this.sizeBytes === other.sizeBytes ? [] : [-1])];
  }

  async extents(offset: number, length: number) {
    if (this.pages.has(offset / PAGE_BYTES)) return [{ lengthBytes: Math.min(PAGE_BYTES, length), allocated: true }];
    const next = Math.min(...[...this.pages.keys()].filter((page) => page * PAGE_BYTES > offset));
    return [{ lengthBytes: Math.min(next * PAGE_BYTES - offset, length), allocated: false }];
  }

  async flush() {}
  async close() {}
}

function diff(from: SparseDisk | undefined, to: SparseDisk) {
  const extents: { offset: number; length: number; zero: boolean }[] = [];
  for (const page of [...new Set([...(from?.pages.keys() ?? []), ...to.pages.keys()])].sort((a, b) => a - b)) {
    const [offset, zero, last] = [page * PAGE_BYTES, !to.pages.has(page), extents.at(-1)];
    const length = Math.min(PAGE_BYTES, to.sizeBytes - offset);
    if (length <= 0 || from?.pages.get(page) === to.pages.get(page)) continue;
    if (last?.zero === zero && last.offset + last.length === offset) last.length += length;
    else extents.push({ offset, length, zero });
  }
  return { extents, next: null };
}

export function startSite(sizeBytes: number) {
  const disk = new SparseDisk(sizeBytes);
  const snapshots: SparseDisk[] = [];
  const exports = new Map<string, SparseDisk>();
  const damage = new Map<string, SnapshotDamage>();
  const connect = vi.spyOn(NbdClient, 'connect').mockImplementation(async (uri) => exports.get(String(uri)) as never);
  onTestFinished(() => connect.mockRestore());
  let session: Session;
  let bases: Session['bases'] = [];
  const routes: Record<string, (input: never) => unknown> = {
    identity: () => ({}),
    snapshotDamage: ({ name }: { name: string }) => damage.get(name) ?? NO_DAMAGE,
    listVolumes: () => [],
    listSchedules: () => [],
    volumeInfo: () => ({ kind: 'volume' }),
    beginBackup({ body: { volume } }: { body: { volume: string } }) {
      const id = snapshots.push(disk.clone()) - 1;
      exports.set(`snapshot ${id}`, snapshots[id]!);
      session = sessionOf(id, { size: disk.sizeBytes, bases, uri: `snapshot ${id}` });
      return { ...session, snapshotName: /@(?!archipelago-backup-)/.test(volume) ? volume : null };
    },
    backupExtents: ({ query }: { query: { base?: string } }) => diff(snapshots[Number(query.base)], snapshots.at(-1)!),
    finishBackup({ id }: { id: string }) {
      bases = [{ backup: id, snapshot: session.snapshot, uri: session.uri }];
    },
    resizeVolume: ({ name, body }: { name: string; body: { size: number } }) => exports.get(name)!.resize(body.size),
  };
  const request = async (route: string, input: never) => routes[route]?.(input);
  const lost = new AbortController().signal;
  const open = async (route: string, input: never) => ({
    value: await request(route, input),
    jobId: 'job',
    lost,
    close() {},
  });
  const memory = new MemoryFiles();
  const client = { request, open } as unknown as AdminClient;
  const requests: { method: string; key: string; bytes: number }[] = [];

  /** Each operation is a new process, without the caches of the others. */
  function newContext() {
    const target = memory.connect();
    const { read, write } = target;
    target.read = async (key, maxBytes) => {
      const content = await read(key, maxBytes);
      requests.push({ method: 'read', key, bytes: content?.length ?? 0 });
      return content;
    };
    target.write = async (...upload) => {
      await site.beforeWrite?.(upload[0]);
      requests.push({ method: 'write', key: upload[0], bytes: upload[1].length });
      return write(...upload);
    };
    return { ...contextOf(target), client };
  }

  /** Returns a volume that can be filled again and again. */
  function newVolume(seed?: SparseDisk) {
    const id = String(exports.size);
    const copy = exports.set(`id:${id}`, seed?.clone() ?? new SparseDisk(PAGE_BYTES)).get(`id:${id}`)!;
    const context = newContext() as JobContext;
    const hidden = new HiddenVolume({ id, uri: `id:${id}` }, seed ? new Map() : null, context);
    return async (backup: string, acceptLoss = false) => {
      const manifest = await requireManifest(salvaging({ acceptLoss }, context).target, backup);
      return { copy, ...(await hidden.fill(manifest, acceptLoss)) };
    };
  }

  const site = {
    ...{ disk, snapshots, damage, requests, newContext, newVolume, files: memory.files },
    beforeWrite: undefined as ((key: string) => Promise<unknown> | undefined) | undefined,
    async backUp(options: Partial<BackupRequest> = {}) {
      const backup = await createBackup({ volume: 'disk', ...options }, newContext());
      return { ...backup, content: snapshots.at(-1)! };
    },
    /** Returns the offsets at which a restore is wrong. */
    check: async ({ id, content }: { id: string; content: SparseDisk }) =>
      (await newVolume()(id)).copy.differences(content),
    remove: (...ids: string[]) => removeBackups(ids, newContext()),
    verify: () => verifyBackups([], newContext()),
    chunkKeys: () => [...memory.files.keys()].filter((key) => key.startsWith('chunks/')),
    /** Returns the bytes of the requests since the last call. */
    takeBytes(method: 'read' | 'write') {
      return requests.splice(0).reduce((sum, each) => sum + (each.method === method ? each.bytes : 0), 0);
    },
  };
  return site;
}

let serial = 0;

/** Returns incompressible data that no other call returns. */
export const freshData = (bytes: number) =>
  createCipheriv('aes-128-ctr', hash('md5', String(serial++), 'buffer'), Buffer.alloc(16)).update(Buffer.alloc(bytes));

/** Rewrites a share of the pages below `end`, and returns their bytes. */
export async function scatter(disk: SparseDisk, share: number, prng: Prng, end = disk.sizeBytes): Promise<number> {
  const pages = new Set<number>();
  while (pages.size < (share * end) / PAGE_BYTES) pages.add(prng.below(Math.floor(end / PAGE_BYTES)));
  for (const page of pages) await disk.write(page * PAGE_BYTES, freshData(PAGE_BYTES));
  return pages.size * PAGE_BYTES;
}
