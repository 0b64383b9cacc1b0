/** Observes code that uses `node:fs` directly, until the current test ends. */
import fs from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { onTestFinished, vi } from 'vitest';
import { nextTurn } from '../../src/base/index.ts';

/** `trace` has the syncs below `root` as they end, and the renames as they start. */
export async function traceFiles(root = newDirectory()) {
  const trace: string[] = [];
  const realRoot = fs.realpathSync(root);
  function recordSync(fd: number): void {
    const path = relative(realRoot, fs.readlinkSync(`/proc/self/fd/${fd}`));
    if (!path.startsWith('..')) trace.push(fs.fstatSync(fd).isFile() ? 'sync data' : `sync ${path || '.'}`);
  }
  const { renameSync } = fs;
  function rename(from: fs.PathLike, to: fs.PathLike): void {
    renameSync(from, to);
    const path = relative(realRoot, fs.realpathSync(to));
    if (!path.startsWith('..')) trace.push(`rename ${path}`);
  }
  const handle = await fs.promises.open(root);
  await handle.close();
  const spies = [
    vi.spyOn(fs, 'fsyncSync').mockImplementation(recordSync),
    vi.spyOn(fs, 'renameSync').mockImplementation(rename),
    vi.spyOn(fs.promises, 'rename').mockImplementation(async (from, to) => rename(from, to)),
    vi.spyOn(Object.getPrototypeOf(handle) as FileHandle, 'sync').mockImplementation(function (this: FileHandle) {
      return nextTurn().then(() => recordSync(this.fd));
    }),
  ];
  syncBuiltinESMExports();
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore();
    syncBuiltinESMExports();
  });
  return { root, trace };
}

function newDirectory(): string {
  const path = fs.mkdtempSync(join(tmpdir(), 'arch-trace-'));
  onTestFinished(() => fs.rmSync(path, { recursive: true }));
  return path;
}
