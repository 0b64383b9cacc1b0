/**
 * Installs the package with npm, from an archive and from a git URL, and runs the basic workflow outside any checkout.
 */
import { existsSync, globSync, readFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { checkInstalledDashboard } from '../../../chaos/process/dashboard.ts';
import { longOnly } from '../../support/long-only.ts';
import { requireTools } from '../../support/tools.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { writeHereReadThere } from '../support/main-job.ts';
import { USER_PATH } from '../support/npm.ts';
import { atTestEnd, run } from '../support/processes.ts';

const ROOT = join(import.meta.dirname, '../../..');

const suite = requireTools(['git', 'npm', 'qemu-io']);

const NODES = { "the system's Node": USER_PATH, 'Node 24': [dirname(process.execPath), ...USER_PATH] };

const ORIGINS = {
  'the packed archive': async () => {
    const folder = temporaryDirectory();
    const [{ filename }] = JSON.parse(
      await run('npm', ['pack', '--json', '--pack-destination', folder], { directory: ROOT }),
    );
    return join(folder, filename);
  },
  'a git address': () => `git+file://${ROOT}`,
};

function developmentPackages(): string[] {
  const { packages } = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8'));
  return Object.keys(packages[''].devDependencies).filter((name) => packages[`node_modules/${name}`].dev);
}

/**
 * Packages whose installed version is not a locked one. npm cannot pin those that the lock file nests below another
 * package.
 */
function untestedPackages(installed: string): string[] {
  const { packages } = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8'));
  const manifests = globSync('{[!@]*,@*/*}/package.json', { cwd: installed });
  expect(manifests.length).toBeGreaterThan(100);
  return manifests.flatMap((manifest) => {
    const locked = packages[`node_modules/${dirname(manifest)}`];
    const { version } = JSON.parse(readFileSync(join(installed, manifest), 'utf8'));
    return locked?.dev || locked?.version === version.replace(/^v/, '') ? [] : [`${dirname(manifest)}@${version}`];
  });
}

suite('npm install --global', () => {
  it("of the packed archive, on the system's Node", () => installAndUse('the packed archive', "the system's Node"));
  longOnly(it)('of a git address, on Node 24', () => installAndUse('a git address', 'Node 24'));
});

async function installAndUse(origin: keyof typeof ORIGINS, node: keyof typeof NODES): Promise<void> {
  const [prefix, directory] = [temporaryDirectory(), temporaryDirectory()];
  const environment = { PATH: [join(prefix, 'bin'), ...NODES[node]].join(delimiter), ARCHIPELAGO_SOCKET: '' };
  const user = (program: string, ...args: string[]) => run(program, args, { directory, environment });

  await user('npm', 'install', '--global', '--prefix', prefix, '--prefer-offline', await ORIGINS[origin]());
  const packages = join(prefix, 'lib/node_modules/archipelago/node_modules');
  expect(existsSync(join(packages, 'libp2p'))).toBe(true);
  expect(developmentPackages()).toContain('vitest');
  expect(developmentPackages().filter((name) => existsSync(join(packages, name)))).toEqual([]);
  expect(untestedPackages(packages)).toEqual([]);

  const archipelago = (...args: string[]) => user('archipelago', ...args);
  atTestEnd(() => archipelago('down'));
  await archipelago('up', '--detach');
  const libraries = (root: string) => globSync('build/*.node', { cwd: root }).sort();
  expect(libraries(ROOT)).toContain('build/archipelago_xts.node');
  expect(libraries(dirname(packages))).toEqual(libraries(ROOT));
  await writeHereReadThere(archipelago);
  await checkInstalledDashboard(atTestEnd, ['archipelago'], { cwd: directory, env: environment });
  expect(await user('vlmc', 'list')).toBe('disk\nfirst\n');
}
