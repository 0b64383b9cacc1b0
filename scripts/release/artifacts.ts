/** The installable files of a release. All come from a copy of the commit, with newly compiled addons. */
import { copyFileSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseDocument } from 'yaml';
import { readsAes256k } from '../../src/blocker/rados/key-types.ts';
import { run } from '../package/tools.ts';
import type { Build } from './plan.ts';

export function exportCommit({ root, commit, scratch, source }: Build): void {
  const archive = join(scratch, 'source.tar');
  run(root, 'git', 'archive', `--output=${archive}`, commit);
  mkdirSync(source);
  run(source, 'tar', '--extract', '--no-same-permissions', `--file=${archive}`);
  symlinkSync(join(root, 'node_modules'), join(source, 'node_modules'));
}

export function buildPackages({ root, commit, scratch, source, directory, options }: Build): void {
  const committedAt = run(root, 'git', 'show', '--no-patch', '--no-show-signature', '--format=%ct', commit).trim();
  const environment = [`SOURCE_DATE_EPOCH=${committedAt}`, `TMPDIR=${scratch}`];
  const args = [`--output=${directory}`, `--compression=${options.compression}`];
  run(source, 'env', ...environment, process.execPath, 'scripts/package.ts', ...args);
}

/** It follows `buildPackages`, whose addons it includes. */
export function buildNpmArchive({ source, directory }: Build): void {
  run(source, 'npm', 'pack', '--ignore-scripts', `--pack-destination=${directory}`);
}

/** Writes an archive for `docker load`. Docker keeps no image. */
export function buildImage({ scratch, source, directory, version, commit, imageName, options }: Build): void {
  const architecture = run(source, 'dpkg', '--print-architecture').trim();
  const context = join(scratch, 'image');
  const deb = `archipelago_${version}_${architecture}.deb`;
  mkdirSync(context);
  copyFileSync(join(directory, deb), join(context, deb));
  run(
    context,
    'docker',
    'build',
    '--quiet',
    '--force-rm',
    // Cached layers would lack Debian's latest security updates.
    '--no-cache',
    options.base === undefined ? '--pull' : `--build-arg=BASE=${options.base}`,
    // apt reaches its mirror as it does on this host.
    '--network=host',
    '--build-arg=http_proxy',
    `--label=org.opencontainers.image.version=${version}`,
    `--label=org.opencontainers.image.revision=${commit}`,
    `--file=${join(source, 'debian/Dockerfile')}`,
    `--tag=${imageName}`,
    '.',
  );
  const archive = `archipelago-image-${version}-${architecture}.tar`;
  try {
    requireCurrentLibrados(directory, imageName);
    run(directory, 'docker', 'save', `--output=${archive}`, imageName);
  } finally {
    run(directory, 'docker', 'image', 'rm', imageName);
  }
  run(directory, 'chmod', '644', archive);
  run(directory, 'gzip', '--no-name', archive);
}

function requireCurrentLibrados(directory: string, image: string): void {
  const query = ['--entrypoint=dpkg-query', image, '--show', 'librados2'];
  const [, version = ''] = run(directory, 'docker', 'run', '--rm', '--network=none', ...query).split(/\s/);
  if (readsAes256k(version)) return;
  throw new Error(`the image has librados ${version}, which cannot read keys of the type aes256k; use a newer --base`);
}

export function buildChart({ scratch, source, directory, version, options }: Build): void {
  const chart = join(source, 'charts/archipelago');
  if (options.image !== undefined) {
    const values = parseDocument(readFileSync(join(chart, 'values.yaml'), 'utf8'));
    values.setIn(['image', 'repository'], options.image);
    writeFileSync(join(chart, 'values.yaml'), values.toString());
  }
  // Helm's name for the file is that of the npm archive.
  run(scratch, 'helm', 'package', chart);
  copyFileSync(join(scratch, `archipelago-${version}.tgz`), join(directory, `archipelago-chart-${version}.tgz`));
}
