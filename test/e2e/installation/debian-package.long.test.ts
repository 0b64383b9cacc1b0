/** The Debian package as a file: its contents, lintian's verdict, and the errors of the build. */
import { globSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { checkInstalledDashboard } from '../../../chaos/process/dashboard.ts';
import { leavesOf, usageOf } from '../../../scripts/package/command-tree.ts';
import { lockedDependencies } from '../../../scripts/package/dependencies.ts';
import { selectCipher } from '../../../src/blocker/encryption/native-xts.ts';
import { loadReadHelper } from '../../../src/blocker/file/reads/read-helper.ts';
import { makeProgram } from '../../../src/gateway/cli/program.ts';
import { requireTools } from '../../support/tools.ts';
import { ROOT } from '../../tiers.ts';
import { startCluster } from '../support/cluster.ts';
import { buildPackage, PACKAGE_SCRIPT, PACKAGE_TOOLS } from '../support/debian-package.ts';
import { atTestEnd, run, runToEnd } from '../support/processes.ts';

requireTools([...PACKAGE_TOOLS, 'lintian', 'man'])('the Debian package', () => {
  let directory: string;
  let file: string;
  const unpacked = (path: string) => join(directory, 'root', path);
  const read = (path: string) => readFileSync(unpacked(path), 'utf8');

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'package-'));
    file = await buildPackage(directory);
    await run('dpkg-deb', ['--extract', file, unpacked('')]);
  });
  afterAll(() => rmSync(directory, { recursive: true, force: true }));

  it('has no lintian error or warning, and no unused override', async () => {
    const { status, stdout } = await runToEnd('lintian', ['--fail-on=error,warning', '--display-info', file]);
    expect(stdout.split('\n').filter((line) => /^[EW]:|unused-override/.test(line))).toEqual([]);
    expect(status).toBe(0);
  });

  it('has exactly the locked production dependencies, and names each in its copyright file', () => {
    const home = unpacked('usr/lib/archipelago');
    const { packages } = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8'));
    const paths = globSync('**/node_modules/{[!@]*,@*/*}/package.json', { cwd: home }).map(dirname);
    const isForThisHost = ({ os = process.platform, cpu = process.arch }) =>
      [os].flat().includes(process.platform) && [cpu].flat().includes(process.arch);
    const locked = Object.keys(packages).filter(
      (path) => path !== '' && !packages[path].dev && isForThisHost(packages[path]),
    );
    expect(paths.sort()).toEqual(locked.sort());
    const copyright = read('usr/share/doc/archipelago/copyright');
    for (const { path, version } of lockedDependencies(ROOT)) {
      expect(JSON.parse(readFileSync(join(home, path, 'package.json'), 'utf8')).version).toMatch(version);
      expect(copyright).toContain(`${path} ${version}`);
    }
    const addons = globSync('**/*.node', { cwd: home });
    expect(addons.filter((path) => !path.startsWith('node_modules/')).sort()).toEqual(
      ['rados', 'reads', 'trim', 'xts'].map((name) => `build/archipelago_${name}.node`),
    );
    expect(addons.filter((path) => path.startsWith('node_modules/'))).toEqual([expect.stringContaining('level')]);
    expect(() => loadReadHelper(home)).not.toThrow();
    expect(selectCipher(home).fallbackReason).toBeNull();
  });

  it('serves the dashboard from its own files, with the licenses of its libraries', async () => {
    const { adminSocket } = (await startCluster({ nodes: 1 })).node('n1');
    await checkInstalledDashboard(atTestEnd, [unpacked('usr/bin/archipelago'), '--socket', adminSocket], {});
    for (const name of ['preact', 'esbuild', '@preact/signals', '@preact/signals-core', 'uplot', 'eventsource-parser'])
      expect(globSync('LICENSE*', { cwd: unpacked(`usr/lib/archipelago/node_modules/${name}`) }), name).not.toEqual([]);
  });

  it('has the units and the udev rule unchanged', () => {
    for (const [from, to] of Object.entries({ systemd: 'lib/systemd/system', udev: 'lib/udev/rules.d' })) {
      for (const name of globSync('*', { cwd: join(ROOT, from) }))
        expect(read(`${to}/${name}`)).toBe(readFileSync(join(ROOT, from, name), 'utf8'));
    }
  });

  it('has man pages with every command', async () => {
    const render = (name: string) =>
      run('man', ['--local-file', unpacked(`usr/share/man/man1/${name}.1.gz`)], { environment: { MANWIDTH: '200' } });
    const page = await render('archipelago');
    for (const command of leavesOf(await makeProgram({} as never, {} as never, '0')))
      expect(page).toContain(usageOf(command));
    expect(await render('vlmc')).toMatch(/showmapped\s+Show mapped volumes/);
  });

  it('completes commands in bash', async () => {
    const script = 'source "$0"; COMP_WORDS=(archipelago vol); COMP_CWORD=1; _archipelago; echo "$COMPREPLY"';
    const environment = { PATH: `${unpacked('usr/bin')}:/usr/bin` };
    expect(
      await run('bash', ['-c', script, unpacked('usr/share/bash-completion/completions/archipelago')], { environment }),
    ).toBe('volume\n');
  });

  it.each([
    ['a missing tool', [], { PATH: '/nonexistent' }, 'Run: apt-get install dpkg dpkg-dev binutils g++'],
    ['an invalid version', ['--version', '../1'], {}, "invalid version '../1'"],
    ['an unknown compression', ['--compression', 'rar'], {}, "unknown compression 'rar'"],
  ])('is not built with %s', async (_, args, environment, message) => {
    const ended = await runToEnd(process.execPath, [PACKAGE_SCRIPT, '--output', directory, ...args], { environment });
    expect(ended).toEqual({ status: 1, stdout: '', stderr: expect.stringContaining(message) });
  });
});
