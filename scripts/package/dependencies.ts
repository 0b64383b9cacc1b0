/** The locked production dependencies, as `npm ci` has installed them in the checkout. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export interface Dependency {
  /** Relative to the checkout, such as `node_modules/a/node_modules/b`. */
  readonly path: string;
  readonly version: string;
  /** An SPDX expression. */
  readonly license: string;
}

interface LockEntry {
  version: string;
  license?: string;
  dev?: boolean;
  os?: string | string[];
  cpu?: string | string[];
}

const PLATFORM = `${process.platform}-${process.arch}`;
export const NODE_BINARY = `node_modules/node-${PLATFORM}/bin/node`;
/** It is statically linked, and already stripped. */
export const ESBUILD_BINARY = `node_modules/@esbuild/${PLATFORM}/bin/esbuild`;

const LICENSE_FILE = /^(licen[cs]e|copying|notice)/i;
const RUNTIME_FILE = /\.([cm]?js|css|json|proto|wasm|node)$/;
const DEVELOPMENT_DIRECTORY = /^(tests?|docs?|examples?|benchmarks?|coverage|include|share)$/;

const allows = (list: string | string[] | undefined, value: string) =>
  list === undefined || [list].flat().includes(value);

/** Throws if node_modules differs from the lock file. */
export function lockedDependencies(root: string): Dependency[] {
  const { packages } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')) as {
    packages: Record<string, LockEntry>;
  };
  return Object.entries(packages)
    .filter(
      ([path, { dev, os, cpu }]) =>
        path !== '' && dev !== true && allows(os, process.platform) && allows(cpu, process.arch),
    )
    .map(([path, { version, license }]) => {
      const manifest = join(root, path, 'package.json');
      const installed = existsSync(manifest)
        ? (JSON.parse(readFileSync(manifest, 'utf8')) as LockEntry).version.replace(/^v/, '')
        : 'missing';
      if (installed !== version)
        throw new Error(`${path} is ${installed}, but the lock file has ${version}: run \`npm ci\``);
      if (license === undefined) throw new Error(`${path} declares no license`);
      return { path, version, license };
    });
}

/**
 * The files that a dependency needs at run time on this platform, and its license files. Paths are relative to the
 * checkout.
 */
export function runtimeFiles(root: string, { path }: Dependency): string[] {
  const walk = (directory: string): string[] =>
    readdirSync(join(root, directory), { withFileTypes: true }).flatMap((entry) => {
      const { name } = entry;
      const child = `${directory}/${name}`;
      if (name.startsWith('.') || name === 'node_modules') return [];
      if (!entry.isDirectory())
        return [NODE_BINARY, ESBUILD_BINARY].includes(child) ||
          isLicenseFile(child) ||
          (RUNTIME_FILE.test(name) && !name.includes('.musl.'))
          ? [child]
          : [];
      const isUnused =
        directory === path ? DEVELOPMENT_DIRECTORY.test(name) : directory.endsWith('/prebuilds') && name !== PLATFORM;
      return isUnused ? [] : walk(child);
    });
  return walk(path);
}

export function isLicenseFile(path: string): boolean {
  return LICENSE_FILE.test(path.slice(path.lastIndexOf('/') + 1)) && !RUNTIME_FILE.test(path);
}
