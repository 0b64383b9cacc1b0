/** Builds the fixed set of files that the dashboard serves, from the browser code and its libraries. */
import { createHash } from 'node:crypto';
import { basename, extname, join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { buildSync } from 'esbuild';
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

const MEDIA_TYPES: Readonly<Record<string, string>> = {
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
};

export function buildBundle(signInMethod: SignInMethod): Bundle {
  const files = compile();
  const hash = createHash('sha256');
  for (const [name, content] of files) hash.update(name).update(content);
  const directory = `assets/${hash.digest('hex').slice(0, 16)}`;
  const assets = new Map<string, Asset>();
  for (const [name, plain] of files)
    assets.set(`/${directory}/${name}`, { type: MEDIA_TYPES[extname(name)]!, plain, gzipped: gzipSync(plain) });
  return { page: renderPage({ directory, paths: [...files.keys()], signInMethod }), assets };
}

/** Returns the files by name. It writes nothing, because the installation may be read-only. */
function compile(): Map<string, Uint8Array> {
  const { outputFiles } = buildSync({
    absWorkingDir: join(import.meta.dirname, 'web'),
    entryPoints: ['main.tsx', 'main.css', 'icon.svg'],
    loader: { '.svg': 'copy' },
    // An installation lacks the root tsconfig.json, and must get the same result as a checkout.
    tsconfigRaw: { compilerOptions: { jsx: 'react-jsx', jsxImportSource: 'preact' } },
    bundle: true,
    format: 'esm',
    // The chart library gets its own file, which only a page with a chart evaluates.
    splitting: true,
    minify: true,
    outdir: 'assets',
    write: false,
    logLevel: 'silent',
  });
  return new Map(outputFiles.map(({ path, contents }) => [basename(path), contents]));
}
