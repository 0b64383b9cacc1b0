/** `npm run package`: builds the Debian package for this machine's architecture, and the OpenStack drivers. */
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { addContents } from './package/contents.ts';
import { buildDriverPackages } from './package/openstack.ts';
import { BUILD_TOOLS, COMPRESSIONS, requireTools, run } from './package/tools.ts';
import { PackageTree } from './package/tree.ts';

const ROOT = resolve(import.meta.dirname, '..');

const USAGE = `Usage: npm run package -- [options]

Builds archipelago_VERSION_ARCH.deb and prints its path. The drivers for OpenStack go beside it, as a wheel and as a
Debian package.

  --output DIRECTORY   where to put them (default: dist)
  --version VERSION    the version of package and program, such as 0.8.0+site1 (default: that of package.json)
  --compression TYPE   gzip (default), xz (smallest, slow) or none (fastest)
`;

async function buildPackage(output: string, version: string, compression: string): Promise<string> {
  if (!/^\d+\.\d+\.\d+([+~][A-Za-z0-9.+~]+)?$/.test(version))
    throw new Error(`invalid version '${version}': use a form like 1.2.3, 1.2.3+site1 or 1.2.3~rc1`);
  if (!Object.hasOwn(COMPRESSIONS, compression))
    throw new Error(`unknown compression '${compression}': use ${Object.keys(COMPRESSIONS).join(', ')}`);
  requireTools(BUILD_TOOLS);
  const architecture = run(ROOT, 'dpkg', '--print-architecture').trim();
  const epoch = process.env['SOURCE_DATE_EPOCH'];
  const date = epoch ? new Date(Number(epoch) * 1000) : new Date();
  const file = join(output, `archipelago_${version}_${architecture}.deb`);
  const partial = `${file}.${process.pid}`;
  mkdirSync(output, { recursive: true });
  process.umask(0o022);
  const scratch = mkdtempSync(join(tmpdir(), 'archipelago-package-'));
  try {
    const tree = new PackageTree(join(scratch, 'tree'));
    process.stderr.write('Collecting files\n');
    await addContents({ root: ROOT, scratch, tree, version, architecture, date });
    process.stderr.write('Writing the archive\n');
    run(scratch, 'dpkg-deb', '--root-owner-group', ...COMPRESSIONS[compression]!, '--build', tree.directory, partial);
    for (const path of buildDriverPackages({ root: ROOT, scratch, output, version, date }))
      process.stderr.write(`Wrote ${path}\n`);
    renameSync(partial, file);
    return file;
  } finally {
    for (const path of [scratch, partial]) rmSync(path, { recursive: true, force: true });
  }
}

try {
  const { version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as { version: string };
  const { values } = parseArgs({
    options: {
      output: { type: 'string', default: join(ROOT, 'dist') },
      version: { type: 'string', default: version },
      compression: { type: 'string', default: 'gzip' },
      help: { type: 'boolean', short: 'h' },
    },
  });
  process.stdout.write(
    values.help ? USAGE : `${await buildPackage(resolve(values.output), values.version, values.compression)}\n`,
  );
} catch (error) {
  process.stderr.write(`cannot build the package: ${(error as Error).message}\n`);
  process.exitCode = 1;
}
