/** Reads the browser code and its libraries, and turns them into the fixed set of files that the dashboard serves. */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { stripTypeScriptTypes } from 'node:module';
import { extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { link } from './linker.ts';
import { type Page, renderPage, type SignInMethod } from './page.ts';

export interface Asset {
  readonly type: string;
  readonly plain: Uint8Array;
  readonly gzipped: Uint8Array;
}

export interface Bundle {
  readonly page: Page;
  /** By URL path. Each path contains the hash of the whole bundle. */
  readonly assets: ReadonlyMap<string, Asset>;
}

const WEB_DIRECTORY = join(import.meta.dirname, 'web');

const SCRIPT = 'text/javascript; charset=utf-8';
const MEDIA_TYPES: Readonly<Record<string, string>> = {
  '.ts': SCRIPT,
  '.js': SCRIPT,
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
};

/** For each import specifier, the files beside the package's entry point that a browser needs, the main one first. */
const LIBRARIES: Readonly<Record<string, readonly string[]>> = {
  preact: ['preact.mjs'],
  'preact/hooks': ['hooks.mjs'],
  htm: ['htm.mjs'],
  '@preact/signals': ['signals.mjs'],
  '@preact/signals-core': ['signals-core.mjs'],
  'eventsource-parser': ['index.js', 'parse.js', 'errors.js'],
  uplot: ['uPlot.iife.min.js', 'uPlot.min.css'],
};

export function buildBundle(signInMethod: SignInMethod): Bundle {
  // Libraries come first, so that the dashboard's style sheets override theirs.
  const files = new Map([...libraryFiles(), ...ownFiles()]);
  const hash = createHash('sha256')
    .update(JSON.stringify([...files]))
    .digest('hex');
  const directory = `assets/${hash.slice(0, 16)}`;
  const imports = Object.entries(LIBRARIES).map(([name, [main]]) => [name, libraryPath(name, main!)] as const);
  const assets = [...files].map(([path, text]) => {
    const plain = new TextEncoder().encode(text);
    return [`/${directory}/${path}`, { type: MEDIA_TYPES[extname(path)]!, plain, gzipped: gzipSync(plain) }] as const;
  });
  return { page: renderPage({ directory, paths: [...files.keys()], imports, signInMethod }), assets: new Map(assets) };
}

/** One script and one style sheet, because each request costs the browser milliseconds, even from its cache. */
function ownFiles(): [string, string][] {
  const read = (path: string) => readFileSync(join(WEB_DIRECTORY, path), 'utf8');
  const styleSheets = readdirSync(WEB_DIRECTORY, { recursive: true, encoding: 'utf8' })
    .filter((path) => extname(path) === '.css')
    .sort();
  return [
    ['icon.svg', read('icon.svg')],
    ['main.css', styleSheets.map(read).join('')],
    ['main.ts', link('main.tsx', (path) => stripTypeScriptTypes(read(path)))],
  ];
}

function libraryFiles(): [string, string][] {
  return Object.entries(LIBRARIES).flatMap(([name, files]) =>
    files.map((file): [string, string] => {
      const source = readFileSync(fileURLToPath(new URL(file, import.meta.resolve(name))), 'utf8');
      const text = source.replace(/^\/\/# sourceMappingURL=.*$/m, '');
      // The only minified build of uPlot is a classic script.
      return [libraryPath(name, file), file.endsWith('.iife.min.js') ? `${text}\nexport default uPlot;\n` : text];
    }),
  );
}

function libraryPath(name: string, file: string): string {
  return `lib/${name.replace('@', '')}/${file.replace(/\.mjs$/, '.js')}`;
}
