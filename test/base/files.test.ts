import { linkSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, it } from 'vitest';
import { writeAtomically } from '../../src/base/index.ts';
import { traceFiles } from '../support/file-trace.ts';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'files-'));
  return () => rmSync(directory, { recursive: true });
});

it('replaces a file of the longest name without changing the old one', () => {
  const [path, old] = [join(directory, '€'.repeat(85)), join(directory, 'old')];
  writeAtomically(path, 'first');
  linkSync(path, old);
  writeAtomically(path, 'second', { mode: 0o600 });
  expect([old, path].map((each) => readFileSync(each, 'utf8'))).toEqual(['first', 'second']);
  expect(statSync(path).mode & 0o777).toBe(0o600);
});

it('does not reuse a temporary file that another process has left', () => {
  const [path, readable] = [join(directory, 'file'), join(directory, 'readable')];
  writeFileSync(readable, 'stale', { mode: 0o644 });
  linkSync(readable, join(directory, `.file.${process.pid}.new`));
  writeAtomically(path, 'secret', { mode: 0o600 });
  expect(statSync(path).mode & 0o777).toBe(0o600);
  expect(readFileSync(readable, 'utf8')).toBe('stale');
  expect(readdirSync(directory).sort()).toEqual(['file', 'readable']);
});

it('creates the directory unless that is declined', () => {
  const path = join(directory, 'a/b/file');
  expect(() => writeAtomically(path, 'text', { createsDirectory: false })).toThrow('ENOENT');
  writeAtomically(path, 'text');
  expect(readFileSync(path, 'utf8')).toBe('text');
});

it('leaves no temporary file after a failure', () => {
  mkdirSync(join(directory, 'taken'));
  expect(() => writeAtomically(join(directory, 'taken'), 'text')).toThrow('EISDIR');
  expect(readdirSync(directory)).toEqual(['taken']);
});

it('syncs a file before its rename, and its directory afterwards', async () => {
  const { root, trace } = await traceFiles();
  writeAtomically(`${root}/file`, 'content');
  expect(trace).toEqual(['sync data', 'rename file', 'sync .']);
});
