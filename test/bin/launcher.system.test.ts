/**
 * Runs bin/archipelago.js under a Node that reports an old version. The launcher is copied, because this checkout has a
 * pinned Node.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  closeSync,
  cpSync,
  fstatSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, expect, it } from 'vitest';

const BIN = join(import.meta.dirname, '../../bin');
const pretend = (version: string) =>
  "data:text/javascript,Object.defineProperty(process, 'versions', { value: { ...process.versions, node: " +
  `'${version}' } });`;
const PRETEND_OLD = pretend('18.19.0');
const PRETEND_NEW = pretend('99.0.0');

let root: string;
let home: string;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'archipelago-launcher-'));
  putPackage('archipelago');
});

afterEach(() => rmSync(root, { recursive: true }));

function putPackage(place: string): void {
  home = join(root, place);
  cpSync(BIN, join(home, 'bin'), { recursive: true });
  writeFileSync(join(home, 'package.json'), '{"type":"module"}');
}

function launch(args: readonly string[], nodeOptions: readonly string[] = []): ChildProcess {
  return spawn(process.execPath, [...nodeOptions, join(home, 'bin/archipelago.js'), ...args], {
    stdio: ['ignore', 'pipe', 'pipe'],
  });
}

async function ended(child: ChildProcess) {
  const [[code, signal], out, err] = await Promise.all([once(child, 'exit'), text(child.stdout!), text(child.stderr!)]);
  return { code: code as number | null, signal: signal as string | null, out, err };
}

/** Creates the directory of the Node that npm installs with the package, and returns its path. */
function pinnedNode(above = home): string {
  const folder = join(above, `node_modules/node-${process.platform}-${process.arch}/bin`);
  mkdirSync(folder, { recursive: true });
  return join(folder, 'node');
}

function pinNode(script: string, above?: string): void {
  writeFileSync(pinnedNode(above), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
}

function addSource(path: string, source: string): void {
  mkdirSync(join(home, 'src', path, '..'), { recursive: true });
  writeFileSync(join(home, 'src', path), source);
}

it('refuses an old Node and prints the remedy', async () => {
  const { code, out, err } = await ended(launch(['up'], ['--import', PRETEND_OLD]));
  expect({ code, out }).toEqual({ code: 1, out: '' });
  expect(err).toMatch(/this is Node 18\.19\.0, and Node 24 or later is needed/);
  expect(err).toMatch(/npm installs one/);
});

it.each([
  ['below the package', () => home],
  ['beside the package', () => root],
])('switches to the pinned Node %s, with the same arguments and exit status', async (_, above) => {
  pinNode('shift; echo "$@"; exit 7', above());
  const { code, out } = await ended(launch(['volume', 'ls', '--json'], ['--import', PRETEND_OLD]));
  expect({ code, out }).toEqual({ code: 7, out: 'volume ls --json\n' });
});

it('prefers the pinned Node to a newer one, and uses the newer one if none is pinned', async () => {
  addSource('node/main.ts', "console.log('source');");
  expect(await ended(launch([], ['--import', PRETEND_NEW]))).toMatchObject({ code: 0, out: 'source\n' });
  pinNode('echo pinned');
  expect(await ended(launch([], ['--import', PRETEND_NEW]))).toMatchObject({ code: 0, out: 'pinned\n' });
});

it('does not restart forever if the pinned Node is too old as well', async () => {
  symlinkSync(process.execPath, pinnedNode());
  expect(await ended(launch(['up'], ['--import', PRETEND_OLD]))).toMatchObject({
    code: 1,
    err: expect.stringMatching(/or later is needed/),
  });
});

it('forwards signals to the pinned Node', async () => {
  pinNode("trap 'echo told to stop; exit 9' TERM; echo ready; while :; do sleep 0.05; done");
  const child = launch(['up'], ['--import', PRETEND_OLD]);
  child.stdout!.once('data', () => child.kill('SIGTERM'));
  const { code, out } = await ended(child);
  expect({ code, out }).toEqual({ code: 9, out: 'ready\ntold to stop\n' });
});

it('does not leave the pinned Node running after SIGKILL', async () => {
  pinNode(`exec '${process.execPath}' "$@"`);
  addSource('node/main.ts', "console.log('ready'); setTimeout(() => console.log('survived'), 4000);");
  const child = launch([], ['--import', PRETEND_OLD]);
  child.stdout!.once('data', () => child.kill('SIGKILL'));
  expect((await ended(child)).out).toBe('ready\n');
});

it('lets the pinned Node exit, and start the launcher again', async () => {
  pinNode(`exec '${process.execPath}' "$@"`);
  addSource(
    'node/main.ts',
    `
    import { execFileSync } from 'node:child_process';
    process.stdout.write(process.argv[2] ?? execFileSync(process.execPath, [process.argv[1], 'daemon']));
  `,
  );
  expect(await ended(launch([], ['--import', PRETEND_OLD]))).toMatchObject({ code: 0, out: 'daemon' });
});

it('exits with the signal that ended the pinned Node', async () => {
  pinNode('kill -KILL $$');
  expect((await ended(launch([], ['--import', PRETEND_OLD]))).signal).toBe('SIGKILL');
});

it.each(['archipelago', 'node_modules/archipelago'])(
  'runs the sources in %s, also in child processes',
  async (place) => {
    putPackage(place);
    addSource('word.ts', "export const word: string = 'source';");
    addSource(
      'node/main.ts',
      `
    import { fork } from 'node:child_process';
    import { word } from '../word.ts';
    console.log(word as string, ...process.argv.slice(2));
    fork(new URL('./child.ts', import.meta.url), [], { execArgv: [] });
  `,
    );
    addSource('node/child.ts', "import { word } from '../word.ts'; console.log('child', word as string);");
    expect(await ended(launch(['x']))).toEqual({ code: 0, signal: null, out: 'source x\nchild source\n', err: '' });
  },
);

it('prints the cause when the program cannot be loaded', async () => {
  expect(await ended(launch(['x']))).toMatchObject({
    code: 1,
    err: expect.stringMatching(/^archipelago: cannot start: /),
  });
});

it('uses a compile cache of its own where the default directory cannot be written', async () => {
  mkdirSync(join(home, 'src/node'), { recursive: true });
  writeFileSync(
    join(home, 'src/node/main.ts'),
    "import module from 'node:module'; console.log(module.getCompileCacheDir());",
  );
  // A file in place of the directory fails for root too.
  writeFileSync(join(root, 'node-compile-cache'), '');
  const { out } = await ended(spawn(process.execPath, [join(home, 'bin/archipelago.js')], { env: { TMPDIR: root } }));
  expect(out).toContain(join(root, `node-compile-cache-${process.getuid?.()}`));
});

it('gives each line of a fatal error the priority `err` in the journal', async () => {
  const log = openSync(join(root, 'journal'), 'w');
  const { dev, ino } = fstatSync(log);
  const args = ['--import', PRETEND_OLD, join(home, 'bin/archipelago.js')];
  await once(
    spawn(process.execPath, args, { stdio: ['ignore', 'ignore', log], env: { JOURNAL_STREAM: `${dev}:${ino}` } }),
    'exit',
  );
  closeSync(log);
  expect(readFileSync(join(root, 'journal'), 'utf8')).toMatch(/^(<3>.+\n){3}$/);
});

it.each([
  ['archipelago', 'a b'],
  ['vlmc', '_vlmc a b'],
])('the installed command %s replaces itself with the pinned Node', async (command, args) => {
  pinNode('shift; echo "$$ $# $*"');
  mkdirSync(join(root, 'bin'));
  symlinkSync(join(home, 'bin', command), join(root, 'bin', command));
  const child = spawn(join(root, 'bin', command), ['a b']);
  expect((await ended(child)).out).toBe(`${child.pid} ${command === 'vlmc' ? 2 : 1} ${args}\n`);
});

it('the installed command uses the Node on the PATH where none is pinned', async () => {
  addSource('node/main.ts', "console.log('source');");
  const child = spawn(join(home, 'bin/archipelago'), [], {
    env: { PATH: `${dirname(process.execPath)}:${process.env['PATH']}` },
  });
  expect(await ended(child)).toMatchObject({ code: 0, out: 'source\n' });
});
