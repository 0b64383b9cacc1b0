/** Backups of buffers, without a cluster. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import type { TargetContext } from '../../src/backup/context.ts';
import { type BackupSource, BackupWriter } from '../../src/backup/create/writer.ts';
import { readManifest } from '../../src/backup/manifest.ts';
import { randomId } from '../../src/backup/target/format.ts';
import type { Target } from '../../src/backup/target/target.ts';
import { readBackup } from '../../src/backup/volumes/fetching.ts';
import { systemClock } from '../../src/daemon/clock.ts';

const CHUNK_BYTES = 64 * 1024;
const TIME = '2026-01-31T12:00:00.000Z';

export function temporaryDirectory(): string {
  const path = mkdtempSync(join(tmpdir(), 'archipelago-backup-'));
  onTestFinished(() => rmSync(path, { recursive: true, force: true }));
  return path;
}

export function contextOf(target: Target, skewMs = 0): TargetContext {
  const clock = { ...systemClock, wallMs: () => systemClock.wallMs() + skewMs };
  return { target, clock, signal: new AbortController().signal };
}

/** Returns one chunk for each fill byte. */
export const imageOf = (...fills: number[]) => Buffer.concat(fills.map((fill) => Buffer.alloc(CHUNK_BYTES, fill)));

export function sourceOf(image: Buffer): BackupSource {
  return {
    header: {
      ...{ id: randomId(), volume: 'disk', volumeId: '1', clusterId: 'c', createdAt: TIME, labels: {}, schedule: null },
      ...{ size: image.length, blockSize: CHUNK_BYTES, chunkSize: CHUNK_BYTES },
      ...{ snapshotId: '2', snapshotRoot: null, snapshotAt: TIME },
    },
    unchanged: new Map(),
    changed: Array.from({ length: Math.ceil(image.length / CHUNK_BYTES) }, (_, index) => index),
    read: async (offset, length) => image.subarray(offset, offset + length),
    confirm: async () => undefined,
  };
}

/** Returns the id of the backup. */
export async function backUp(target: Target, image: Buffer, changes: Partial<BackupSource> = {}): Promise<string> {
  await target.identity.initialize();
  return (await new BackupWriter({ ...sourceOf(image), ...changes }, contextOf(target)).run()).header.id;
}

export async function restoresAs(target: Target, id: string, expected: Buffer): Promise<boolean> {
  const manifest = (await readManifest(target, id))!;
  const image = Buffer.alloc(manifest.header.size);
  await readBackup(manifest, contextOf(target), async (offset, data) => image.set(data, offset));
  return image.equals(expected);
}
