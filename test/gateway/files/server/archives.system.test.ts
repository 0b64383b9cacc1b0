import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { createWriteStream, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ArchiveMemory } from '../../../../src/gateway/swift/archives/memory.ts';
import { zipChunks } from '../../../../src/gateway/swift/archives/zip.ts';
import { TicketDownloads } from '../../../../src/gateway/swift/tickets/downloads.ts';
import { longOnly } from '../../../support/long-only.ts';
import { requireTools } from '../../../support/tools.ts';
import { startListeners } from './listeners.ts';

function newDirectory() {
  const cwd = mkdtempSync(join(tmpdir(), 'archives-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const env = { ...process.env, LC_ALL: 'C.UTF-8' };
  return {
    cwd,
    run: (program: string, ...args: string[]) => String(execFileSync(program, args, { cwd, env, stdio: 'pipe' })),
  };
}

/** Returns the content by path, on which both programs must agree. */
async function unpack(response: Response) {
  const { cwd, run } = newDirectory();
  writeFileSync(join(cwd, 'a.zip'), await response.bytes());
  run('unzip', '-q', '-:', 'a.zip', '-d', 'unzip');
  run('python3', '-m', 'zipfile', '-e', 'a.zip', 'python');
  run('diff', '-r', 'unzip', 'python');
  expect(readdirSync(cwd).sort()).toEqual(['a.zip', 'python', 'unzip']);
  const root = join(cwd, 'unzip');
  const entries = readdirSync(root, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const paths = entries.map(({ parentPath, name }) => join(parentPath, name));
  return { root, files: Object.fromEntries(paths.map((path) => [relative(root, path), readFileSync(path, 'utf8')])) };
}

const getOf = (url: string) => ({
  method: 'GET',
  url: new URL(url, 'http://gateway').pathname,
  origin: '',
  headers: {},
});

requireTools(['unzip', 'python3'])('ZIP downloads', () => {
  it('keep every file with a hostile name, empty folders and times', async () => {
    const { put, ticket } = await startListeners();
    const names = [
      '../x',
      '/x',
      '..\\x',
      './a',
      'a',
      'A',
      'a/b',
      'a;1',
      'a\n',
      'full/',
      'Ü'.repeat(500),
      '\u202etxt.exe',
      'old/x',
      'old.d/x',
    ];
    for (const name of names) await put(`d/${name}`, name);
    const large = randomBytes(3 << 20).toString('hex');
    await put('d/large', large, { 'x-object-meta-mtime': '1000000000.0' });
    for (const name of ['d/', 'd/empty/', 'd/swift', 'd/old'])
      await put(name, '', { 'content-type': 'application/directory' });
    await put('d2');
    const { root, files } = await unpack(await fetch((await ticket({ folder: 'd/' })).url));
    const { 'ARCHIVE-NOTES.txt': notes, large: unpacked, ...others } = files;
    expect(Object.values(others).sort()).toEqual(names.sort());
    expect(others).toHaveProperty(['old/x']);
    expect(notes).toContain('Renamed: "a" is "a (2)"');
    expect(notes).toContain('Renamed: "\\u{202e}txt.exe"');
    expect([unpacked === large, statSync(join(root, 'large')).mtimeMs]).toEqual([true, 1e12]);
    for (const folder of ['empty', 'swift']) expect(readdirSync(join(root, folder))).toEqual([]);
  });

  it('have only what the caller may read, also from a long selection', async () => {
    const { put, ticket, addUser, share } = await startListeners();
    const bob = await addUser('other:bob');
    for (const name of ['d/open', 'd/hidden/secret', 'private']) await put(name);
    await share('d/', 'read=other');
    await share('d/hidden/', 'read=.none');
    expect((await unpack(await fetch((await ticket({ folder: '' }, bob)).url))).files).toEqual({ 'd/open': 'd/open' });
    const names = ['d/open', 'd/', 'private', ...[...'xyz'].map((letter) => letter.repeat(1000))];
    const { url, form } = await ticket({ folder: '', names }, bob);
    const post = (fields = form) => fetch(url, { method: 'POST', body: new URLSearchParams(fields) });
    const notes = expect.stringMatching(/^Left out.*"private"/);
    expect((await unpack(await post())).files).toEqual({ 'd/open': 'd/open', 'ARCHIVE-NOTES.txt': notes });
    expect((await post({ names: btoa('["d/"]') })).status).toBe(403);
  });

  it('cannot be opened after a failure, even if the last file is an archive', async () => {
    const { put, ticket, session, signOut, core } = await startListeners();
    await put('inner', randomBytes(1_000_000));
    await put('d/a.zip', await (await fetch((await ticket({ folder: '' })).url)).bytes());
    await put('d/b');
    const user = await session();
    const { body } = await new TicketDownloads(core).handle(getOf((await ticket({ folder: 'd/' }, user)).url));
    await signOut(user);
    const chunks: Uint8Array[] = [];
    const receive = async () => {
      for await (const chunk of body as AsyncIterable<Uint8Array>) chunks.push(chunk);
    };
    await expect(receive()).rejects.toThrow('revoked');
    await expect(unpack(new Response(Buffer.concat(chunks)))).rejects.toThrow('End-of-central-directory');
  });

  it('open in a streaming reader, whatever the size of the last block', async () => {
    const { put, ticket } = await startListeners();
    const { cwd, run } = newDirectory();
    for (const bytes of [1, 65_535, 65_536, 2 * 65_535]) {
      const content = 'x'.repeat(bytes);
      await put('d/file', content);
      writeFileSync(join(cwd, 'a.zip'), await (await fetch((await ticket({ folder: 'd/' })).url)).bytes());
      expect(run('funzip', 'a.zip') === content).toBe(true);
    }
  });

  it('of a folder link have what its pages list', async () => {
    const { put, share, publish } = await startListeners();
    for (const name of ['d/a', 'd/sub/b', 'd/sub/deep/c', 'd/sub/secret', 'd/hidden/x', 'd/../up', 'other'])
      await put(name);
    await put('d/empty/', '', { 'content-type': 'application/directory' });
    for (let at = 0; at < 210; at++) await put(`d/many/${at}`);
    const url = await publish('d/', 'folder');
    for (const name of ['d/hidden/', 'd/sub/secret']) await share(name, 'read=.none');
    expect(await (await fetch(url)).text()).toContain('<a href="?format=zip">');

    const { root, files } = await unpack(await fetch(`${url}?format=zip`));
    const others = Object.entries(files).filter(([name]) => !name.startsWith('many/'));
    expect(Object.fromEntries(others)).toEqual({ a: 'd/a', 'sub/b': 'd/sub/b', 'sub/deep/c': 'd/sub/deep/c' });
    expect([readdirSync(root).sort(), Object.keys(files).length]).toEqual([['a', 'empty', 'many', 'sub'], 213]);
    const part = await fetch(`${url}/sub/?format=zip`);
    expect(part.headers.get('content-disposition')).toContain('sub.zip');
    expect((await unpack(part)).files).toEqual({ b: 'd/sub/b', 'deep/c': 'd/sub/deep/c' });
    expect((await fetch(`${url}/hidden/?format=zip`)).status).toBe(404);
  });

  it.for(['revoked', 'hidden'])('of a folder link omit what is %s during the download', async (change) => {
    const { put, share, publish, swift } = await startListeners();
    await put('d/a', randomBytes(1 << 20));
    await put('d/b', 'secret');
    const { body } = await swift.handle({
      ...getOf(''),
      url: `${new URL(await publish('d/', 'folder')).pathname}?format=zip`,
    });
    await (change === 'revoked' ? publish('d/', 'false') : share('d/b', 'read=.none'));
    const received = buffer(body as AsyncIterable<Uint8Array>);
    if (change === 'revoked') return expect(received).rejects.toThrow('no-object');
    const { files } = await unpack(new Response(await received));
    expect(Object.keys(files).sort()).toEqual(['ARCHIVE-NOTES.txt', 'a']);
  });

  it('are refused at the memory limit, and release everything after a disconnect', async () => {
    const { put, ticket, core } = await startListeners();
    await put('x', randomBytes(2 << 20));
    const downloads = new TicketDownloads(core, new ArchiveMemory(6 << 20));
    const request = getOf((await ticket({ folder: '' })).url);
    const closed = vi.fn();
    vi.spyOn(core.data, 'read').mockImplementationOnce(async function* () {
      try {
        yield Buffer.alloc(2 << 20);
      } finally {
        closed();
      }
    });
    const { body } = await downloads.handle(request);
    expect((await downloads.handle(request)).status).toBe(503);
    for await (const _ of body!) break;
    expect(closed).toHaveBeenCalled();
    expect((await downloads.handle(request)).status).toBe(200);
  });

  longOnly(
    it.each([
      [1025, 2],
      [0, 70_000],
    ]),
  )('use ZIP64 for %i blocks and %i files', { timeout: 900_000 }, async (blocks, count) => {
    const { cwd, run } = newDirectory();
    const zeros = Buffer.alloc(4 << 20);
    async function* entries() {
      yield { path: 'large', modifiedAtMs: 0, bytes: blocks * zeros.length, content: Array(blocks).fill(zeros) };
      for (let at = 1; at < count; at++)
        yield { path: `${at}`, modifiedAtMs: 0, bytes: 1, content: [Buffer.from('x')] };
    }
    await pipeline(
      zipChunks(entries(), () => null),
      createWriteStream(join(cwd, 'a.zip')),
    );
    // From its standard input, `jar` uses Java's streaming reader, which verifies each size and checksum.
    expect(run('sh', '-c', 'jar t < a.zip > names && wc -l < names')).toBe(`${count}\n`);
    expect(run('unzip', '-tq', 'a.zip')).toContain('No errors');
    expect(run('unzip', '-Zt', 'a.zip')).toContain(`${count} files, ${blocks * zeros.byteLength + count - 1} bytes`);
    expect(run('python3', '-m', 'zipfile', '-t', 'a.zip')).toBe('Done testing\n');
  });
});
