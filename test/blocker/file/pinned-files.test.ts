/** Directories that are created through a pin. */
import { existsSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { systemFiles } from '../../../src/blocker/file/system/file-system.ts';
import { pinnedFiles } from '../../../src/blocker/file/system/pinned-files.ts';
import { freshDirectory, removeDirectory } from '../support.ts';

it.each(['synchronous', 'asynchronous'])('the %s mkdir survives a false EEXIST of GlusterFS', async (kind) => {
  const path = freshDirectory();
  onTestFinished(() => removeDirectory(path));
  let calls = 0;
  const mkdirSync = (name: string) => {
    if (calls++ === 0) throw Object.assign(new Error('file already exists'), { code: 'EEXIST' });
    systemFiles.mkdirSync(name, { mode: 0o700 });
  };
  const promises = { ...systemFiles.promises, mkdir: async (name: string) => void mkdirSync(name) };
  const files = pinnedFiles({ ...systemFiles, mkdirSync, promises }, { name: '/store', path });
  const mkdir = async (recursive: boolean) =>
    (kind === 'synchronous' ? files.mkdirSync : files.promises.mkdir)('/store/volumes', { recursive, mode: 0o700 });

  await mkdir(true);
  expect(existsSync(`${path}/volumes`)).toBe(true);
  await expect(mkdir(true)).resolves.toBeUndefined();
  await expect(mkdir(false)).rejects.toThrow("mkdir '/store/volumes'");
});
