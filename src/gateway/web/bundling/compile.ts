/** Builds the fixed set of files that a web application serves, from the browser code and its libraries. */
import { createHash } from 'node:crypto';
import { globSync } from 'node:fs';
import { basename, extname, join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { buildSync } from 'esbuild';

export interface Asset {
  readonly type: string;
  readonly plain: Uint8Array;
  readonly gzipped: Uint8Array;
}

export interface Page {
  readonly html: string;
  /** The content security policy, unless the server sets it. */
  readonly policy?: string;
}

export interface BundleFiles {
  /** Relative, so that a proxy can serve the application below a path. */
  readonly directory: string;
  /** All files in `directory`. */
  readonly paths: readonly string[];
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

/** `source` is a directory with `main.tsx` and `main.css`. Each `NAME-worker.ts` in a subfolder is an entry too. */
export function compileBundle(source: string, renderPage: (files: BundleFiles) => Page): Bundle {
  const files = compile(source);
  const hash = createHash('sha256');
  for (const [name, content] of files) hash.update(name).update(content);
  const directory = `assets/${hash.digest('hex').slice(0, 16)}`;
  const assets = new Map<string, Asset>();
  for (const [name, plain] of files)
    assets.set(`/${directory}/${name}`, { type: MEDIA_TYPES[extname(name)]!, plain, gzipped: gzipSync(plain) });
  return { page: renderPage({ directory, paths: [...files.keys()] }), assets };
}

/** Returns the files by name. It writes nothing, because the installation may be read-only. */
function compile(source: string): Map<string, Uint8Array> {
  const { outputFiles } = buildSync({
    absWorkingDir: source,
    entryPoints: [
      'main.tsx',
      'main.css',
      join(import.meta.dirname, '../icon.svg'),
      ...globSync('*/*-worker.ts', { cwd: source }).sort(),
    ],
    entryNames: '[name]',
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
