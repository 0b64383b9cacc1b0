/** What `npm run release` refuses before it builds anything. release.long.test.ts builds and installs a release. */
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { globSync, readdirSync } from 'node:fs';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { Ending } from '../../../chaos/process/ending.ts';
import { requireTools } from '../../support/tools.ts';
import { atTestEnd, run } from '../support/processes.ts';
import { Maintainer, RELEASE_TOOLS } from '../support/release.ts';
import { eventually } from '../support/wait.ts';

requireTools(RELEASE_TOOLS)('npm run release', () => {
  const ending = new Ending();
  /** An empty image. A build that a check should have refused fails on it, and pulls nothing. */
  const image = `localhost/${randomUUID()}`;
  const options = ['--key=releases', `--base=${image}:1.2.3`];
  let maintainer: Maintainer;

  /** Resolves to the message of a refusal, which must have changed no file. */
  async function refusal(args: readonly string[], environment = {}): Promise<string> {
    const files = () => maintainer.run('git status --porcelain --ignored --untracked-files=all; ls -A "$TMPDIR"');
    const before = await files();
    const { status, stdout, stderr } = await maintainer.release([...options, ...args], environment);
    expect({ status, stdout }).toEqual({ status: 1, stdout: '' });
    expect(stderr).toMatch(/^cannot build the release: /);
    expect(await files()).toBe(before);
    return stderr;
  }

  beforeAll(async () => {
    maintainer = await Maintainer.create(ending.add);
    await maintainer.createKey('releases');
    await maintainer.tag('1.2.3');
    await maintainer.run(`tar --create --files-from=/dev/null | docker import - ${image}:1.2.3`);
    ending.add(() => run('docker', ['image', 'rm', `${image}:1.2.3`]));
  });
  afterEach(() => maintainer.run('git reset --quiet --hard v1.2.3; git clean -dfx --exclude=node_modules'));
  afterAll(() => ending.run());

  it('reports all problems of a checkout at once', async () => {
    maintainer.edit('charts/archipelago/Chart.yaml', /^(version|appVersion): .*/gm, '$1: 1.2.2');
    maintainer.edit('package-lock.json', /1\.2\.3/, '1.2.1');
    maintainer.edit('CHANGELOG.md', /^## /m, '## Unreleased\n\n- A change.\n\n## ');
    await maintainer.run('git commit --quiet --all --message next; touch notes; mkdir -p dist/archipelago-1.2.3');
    expect((await refusal([])).replace(maintainer.checkout, '.')).toMatchInlineSnapshot(`
      "cannot build the release: 7 problems
      - the checkout has uncommitted changes (notes): commit or remove them
      - the commit has no tag v1.2.3: run \`git tag v1.2.3\`, or check that tag out
      - package-lock.json has version 1.2.1, but package.json has 1.2.3
      - Chart.yaml has version 1.2.2, but package.json has 1.2.3
      - Chart.yaml has appVersion 1.2.2, but package.json has 1.2.3
      - the latest changes in CHANGELOG.md are under '## Unreleased': put them under '## [1.2.3] - YYYY-MM-DD'
      - ./dist/archipelago-1.2.3 exists: remove it, or use --output
      "
    `);
  });

  it('refuses the tag of another version, and a version with a suffix', async () => {
    atTestEnd(() => maintainer.run('git tag --delete v1.2.4-rc.1'));
    await maintainer.run('git tag v1.2.4-rc.1');
    expect(await refusal([])).toContain('the commit has the tag v1.2.4-rc.1, but package.json has version 1.2.3');
    await maintainer.tag('1.2.4-rc.1');
    expect(await refusal([])).toContain('a release needs the form 1.2.3');
  });

  it('refuses a key that is missing, ambiguous or expired, or that hosts would refuse', async () => {
    await maintainer.createKey('twin-a');
    await maintainer.createKey('twin-b');
    const expired = await maintainer.createKey('expired', '--faked-system-time=20200101T000000', '1d');
    expect(await refusal(['--key=nobody'])).toContain("GnuPG has no private key 'nobody'");
    expect(await refusal(['--key=twin'])).toContain("'twin' matches 2 keys");
    expect(await refusal(['--key=expired'])).toContain(`the key ${expired} cannot sign`);
    await maintainer.createKey('soon', '', '89d');
    await maintainer.run(
      "gpg --batch --passphrase '' --cert-digest-algo SHA1 --quick-generate-key weak rsa2048 sign 0",
    );
    expect(await refusal(['--key=soon'])).toContain('expires within 90 days');
    expect(await refusal(['--key=weak'])).toContain('has a SHA-1 self-signature');
    for (const algorithm of ['rsa1024', 'dsa2048']) {
      await maintainer.run(`gpg --batch --passphrase '' --quick-generate-key ${algorithm} ${algorithm} sign 0`);
      expect(await refusal([`--key=${algorithm}`])).toContain('is too weak');
    }
    expect(await refusal([`--key=${expired}!`])).toContain('selects a subkey');
  });

  it('refuses missing tools, and images that it cannot use or would replace', async () => {
    expect(await refusal([], { PATH: '/nonexistent' })).toContain('Put helm and npm on the PATH. Run: apt-get install');
    expect(await refusal([], { DOCKER_HOST: 'unix:///nonexistent' })).toContain("Docker's daemon does not respond");
    expect(await refusal([`--image=${image}`])).toContain(`would replace Docker's image ${image}:1.2.3`);
    expect(await refusal(['--image=Name:1', `--base=${image}:0`])).toMatch(/invalid --image.*\n.*Docker has no image/);
  });

  it('signs no earlier package again that was changed, or that no trusted key has signed', async () => {
    const [previous, leaked] = [await maintainer.createKey('previous'), await maintainer.createKey('leaked')];
    const other = await maintainer.createKey('other');
    await maintainer.createKey('stranger');
    await maintainer.run(`
      publish() { # DIRECTORY VERSION KEY
        mkdir -p dist/$1
        (cd dist/$1; echo $1 >archipelago_$2_all.deb; sha256sum *.deb >SHA256SUMS; gpg -u $3 --armor --detach-sign SHA256SUMS)
      }
      publish good 1.2.0 releases; publish same 1.2.3 releases
      publish changed 1.2.1 releases; echo >>dist/changed/archipelago_1.2.1_all.deb
      publish summed 1.2.1 releases; (cd dist/summed; echo >>archipelago_1.2.1_all.deb; sha256sum *.deb >SHA256SUMS)
      publish foreign 1.2.2 stranger; publish other 1.1.2 other
      publish previous 1.1.0 previous; publish leaked 1.1.1 leaked
      sed 's/^:-/-/' "$GNUPGHOME/openpgp-revocs.d/${leaked}.rev" | gpg --batch --import
      gpg --batch --yes --delete-secret-and-public-key $(gpg --with-colons --list-keys stranger | grep ^fpr | cut -d: -f10)`);
    const releases = ['good', 'changed', 'summed', 'foreign', 'other', 'previous', 'leaked', 'missing', 'same', 'good'];
    const typed = previous.toLowerCase().replace(/..../g, '$& ');
    const args = ['--earlier-key', typed, leaked, '--keep', ...releases.map((name) => `dist/${name}`)];
    const problems = (await refusal(args)).split('\n- ').slice(1);
    expect(problems).toEqual([
      expect.stringContaining('dist/changed: archipelago_1.2.1_all.deb does not match its checksum'),
      expect.stringMatching(/dist\/summed: .*BAD signature/s),
      expect.stringMatching(/dist\/foreign: .*No public key/s),
      expect.stringMatching(`dist/other: .*add --earlier-key ${other}`),
      expect.stringMatching(/dist\/leaked: .*is revoked/),
      expect.stringMatching(/dist\/missing: .*SHA256SUMS/),
      expect.stringContaining('a published version must not change'),
      expect.stringContaining('archipelago_1.2.0_all.deb twice'),
    ]);
  });

  it('removes its own files, and no others, when it is interrupted', async () => {
    maintainer.edit('CHANGELOG.md', /^## /m, '## Unreleased\n\n## ');
    await maintainer.run(
      'git commit --quiet --all --message next; git tag --force v1.2.3; mkdir dist; touch dist/other',
    );
    const child = spawn(process.execPath, ['scripts/release.ts', ...options], {
      cwd: maintainer.checkout,
      env: { ...process.env, ...maintainer.environment },
      detached: true,
    });
    let output = '';
    child.stderr.on('data', (text) => {
      output += text;
    });
    const closed = once(child, 'close');
    const isBuilding = () => globSync('*/archipelago-package-*', { cwd: maintainer.environment['TMPDIR']! }).length > 0;
    await eventually('the packages are being built', () => child.exitCode !== null || isBuilding());
    expect(child.exitCode, output).toBeNull();
    // As Ctrl-C does.
    process.kill(-child.pid!, 'SIGINT');
    expect(await closed, output).toEqual([1, null]);
    expect(output).toMatch(/cannot build the release: .*SIGINT/);
    expect(readdirSync(`${maintainer.checkout}/dist`)).toEqual(['other']);
    expect(await maintainer.run('find "$TMPDIR" -name "archipelago-*"')).toBe('');
  });
});
