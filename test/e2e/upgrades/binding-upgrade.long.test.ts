/**
 * The binding to librados in an npm installation. The archives have no dependencies, which would only slow the test
 * down.
 */
import { appendFileSync, cpSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { ROOT } from '../../tiers.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { run, runToEnd } from '../support/processes.ts';

const BINDING = 'build/archipelago_rados.node';
const NO_COMPILER = { CXX: 'no-such-compiler' };

/** A package that can be changed, packed and installed. */
async function createPackage() {
  await run('sh', [join(ROOT, 'scripts/build-rados.sh')]);
  const directory = temporaryDirectory();
  const source = join(directory, 'source');
  const home = join(directory, 'lib/node_modules/archipelago');
  mkdirSync(source);
  for (const path of ['bin', 'src/base', 'src/blocker/rados', 'scripts/build-rados.sh', '.gitignore', BINDING]) {
    cpSync(join(ROOT, path), join(source, path), { recursive: true });
  }
  const { name, type, bin, files, scripts } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  let installs = 0;
  return {
    source,
    async install() {
      const version = `9.0.${installs++}`;
      writeFileSync(join(source, 'package.json'), JSON.stringify({ name, version, type, bin, files, scripts }));
      await run('npm', ['pack', '--ignore-scripts', '--pack-destination', directory], { directory: source });
      await run('npm', [
        'install',
        '--global',
        '--offline',
        '--ignore-scripts',
        '--prefix',
        directory,
        join(directory, `archipelago-${version}.tgz`),
      ]);
    },
    load(environment = {}) {
      const script = `(await import(${JSON.stringify(join(home, 'src/blocker/rados/binding.ts'))})).loadBinding()`;
      return runToEnd(
        process.execPath,
        ['--import', join(home, 'bin/installed.js'), '--input-type=module', '--eval', script],
        { environment },
      );
    },
  };
}

requireTools(['npm', 'g++'])('the binding to librados', () => {
  it('comes with the archive, and is refused when its sources have changed', async () => {
    const { source, install, load } = await createPackage();
    await install();
    expect(await load(NO_COMPILER)).toMatchObject({ status: 0 });

    appendFileSync(join(source, 'src/blocker/rados/native/addon.cc'), '// changed\n');
    await install();
    expect((await load(NO_COMPILER)).stderr).toMatch(/built for another version.*npm run build:rados/s);
  });

  it('is built on first use, and survives an upgrade on a host whose compiler has gone', async () => {
    const { source, install, load } = await createPackage();
    rmSync(join(source, BINDING));
    await install();
    expect((await load(NO_COMPILER)).stderr).toContain('it has not been built');
    expect(await load()).toMatchObject({ status: 0 });

    await install();
    expect(await load(NO_COMPILER)).toMatchObject({ status: 0 });
  });
});

describe('a node without a usable binding', () => {
  it('exits at start with the remedy', async () => {
    const directory = temporaryDirectory();
    for (const path of ['bin', 'src', 'package.json', 'scripts/build-rados.sh'])
      cpSync(join(ROOT, path), join(directory, path), { recursive: true });
    symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'));
    writeFileSync(join(directory, 'ceph.conf'), '');
    const archipelago = (...args: string[]) =>
      runToEnd(process.execPath, ['bin/archipelago.js', ...args], { directory, environment: NO_COMPILER });
    const { status, stderr } = await archipelago('up', '--nodes', '1', '--store', 'rados', '--ceph-conf', 'ceph.conf');
    expect(status).not.toBe(0);
    expect(stderr).toContain('npm run build:rados');

    const started = await archipelago('node', 'start', '--config', 'archipelago-data/n1/node.toml');
    expect(started.status).toBe(1);
    expect(started.stdout + started.stderr).toMatch(/stopping.*npm run build:rados|npm run build:rados.*stopping/);
  });
});
