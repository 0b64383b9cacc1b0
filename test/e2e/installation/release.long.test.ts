/** Builds a release with a throwaway key, and installs each of its files as the manual says. */
import { cpSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { basename, delimiter, dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { NAMESPACE_PREFIX } from '../../../chaos/ceph/cluster.ts';
import { blocksOf } from '../../../chaos/fixtures/manual.ts';
import { prepareCluster } from '../../../chaos/process/cluster.ts';
import { Ending } from '../../../chaos/process/ending.ts';
import { PREVIOUS_LEVEL, previousRelease } from '../../../chaos/process/released.ts';
import { VERSION } from '../../../src/daemon/version.ts';
import { FLOOR_LEVEL, LATEST_LEVEL, versionOf } from '../../../src/registry/levels.ts';
import { requireTools } from '../../support/tools.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { NEXT_VERSION } from '../support/debian-package.ts';
import type { Host } from '../support/host.ts';
import { qemuIo } from '../support/host-setup.ts';
import { HostWorkload } from '../support/host-workload.ts';
import { HOST_TOOLS, Hosts } from '../support/hosts.ts';
import { provideBaseImage } from '../support/kubernetes/product-images.ts';
import { USER_PATH } from '../support/npm.ts';
import { atTestEnd, run, runToEnd } from '../support/processes.ts';
import { Maintainer, RELEASE_TOOLS } from '../support/release.ts';
import { eventually } from '../support/wait.ts';

const INSTALLING = 'docs/getting-started/installing.md';
const UPGRADING = 'docs/guides/upgrading.md';
const QUICK_START = 'docs/getting-started/quick-start.md';
const IMAGE = 'localhost/released/archipelago';
const URL = 'http://127.0.0.1:8000';
const SETUP_MS = 20 * 60_000;

const commandsOf = (page: string, section: string) => blocksOf(page, 'sh', section).join('');
const INSTALL = commandsOf(INSTALLING, 'Installing from a release').replaceAll('REPOSITORY_URL', URL);
const UPGRADE = commandsOf(UPGRADING, 'Upgrading from a repository');

const RESIGN = `gpg --local-user stranger --clearsign <dist/archipelago-${NEXT_VERSION}/apt/Release`;

const installedVersion = (host: Host) => host.run('archipelago --version');
const clusterStatus = async (host: Host) => JSON.parse(await host.run('archipelago cluster status --json'));

requireTools([...RELEASE_TOOLS, ...HOST_TOOLS, 'host-variants', 'ceph-20', 'fio', 'qemu-io', 'aws'])(
  'a release',
  () => {
    const ending = new Ending();
    let maintainer: Maintainer;
    let build: (...args: string[]) => ReturnType<Maintainer['release']>;
    let release: string;
    let architecture: string;

    const deb = () => `archipelago_${VERSION}_${architecture}.deb`;
    const inRelease = (script: string) => maintainer.run(`cd ${release}\n${script}`);

    /** Boots a host that serves a copy of the APT repository on its loopback. The maintainer's `dist` is /mnt/dist. */
    async function addHost(hosts: Hosts, ...nspawn: string[]): Promise<Host> {
      const host = await hosts.add({ nspawn: [`--bind-ro=${dirname(release)}:/mnt/dist`, ...nspawn] });
      await host.run(`cp -r /mnt/dist/${basename(release)}/apt /var/site
      systemd-run python3 -m http.server --bind 127.0.0.1 --directory /var/site`);
      await eventually('the repository responds', async () => (await host.try(`curl ${URL}`)).status === 0);
      return host;
    }

    beforeAll(async () => {
      maintainer = await Maintainer.create(ending.add);
      const key = await maintainer.createKey('releases');
      await maintainer.createKey('stranger');
      await maintainer.tag(VERSION);
      const { base, proxy } = await provideBaseImage(ending.add);
      const start = (...args: string[]) => maintainer.release([`--base=${base}`, ...args], { http_proxy: proxy });
      build = (...args) => start(`--key=${key}`, ...args);
      // Git ignores these files.
      await maintainer.run(`gpg --armor --export-secret-keys ${key} | tee signing.key docs/key.log >src/key.log`);
      // This release is signed separately, as in the workflow. The next one is built and signed at once.
      const { status, stdout, stderr } = await start('--unsigned', `--image=${IMAGE}`);
      expect(status, stderr).toBe(0);
      const unsigned = stdout.trim();
      release = await maintainer.run(`${process.execPath} scripts/sign-release.ts --key=${key} --unsigned=${unsigned}
        rm -r ${unsigned}`);
      architecture = await maintainer.run('dpkg --print-architecture');
    }, SETUP_MS);
    afterAll(() => ending.run());

    it('has the files that the manual lists, readable by a web server, and leaves nothing else', async () => {
      const table = readFileSync(INSTALLING, 'utf8').split('## Files of a release')[1]!.split('\n## ')[0]!;
      const listed = table.match(/^\| `[^|]+/gm)!.flatMap((cell) => cell.match(/[\w.-]+/g)!);
      const names = listed.map((name) => name.replace('VERSION', VERSION).replace('ARCH', architecture));
      expect(readdirSync(release).sort()).toEqual([...names, 'apt'].sort());
      for (const path of ['.', ...readdirSync(release, { recursive: true, encoding: 'utf8' })])
        expect((statSync(join(release, path)).mode & 0o777).toString(8), path).toMatch(/^(644|755)$/);
      expect(readdirSync(dirname(release))).toEqual([`archipelago-${VERSION}`]);
      expect(await maintainer.run(`find "$TMPDIR" -name 'archipelago*'; docker images --quiet ${IMAGE}`)).toBe('');
    });

    it('has no private key, although the checkout has copies that git ignores', async () => {
      const line = await maintainer.run('sed -n 4p signing.key');
      expect(line, 'the line with the secret').toHaveLength(64);
      const contents = `for file in *.deb; do dpkg-deb --fsys-tarfile $file; done; zcat *gz; cat *.asc apt/{*.asc,InRelease}`;
      expect(await inRelease(`{ ${contents}; } | { grep -acF -e '${line}' || true; }`)).toBe('0');
    });

    it('verifies in a download folder, unless a file or a checksum was changed', async () => {
      const [directory, keyring] = [temporaryDirectory(), temporaryDirectory()];
      const options = { directory, environment: { GNUPGHOME: keyring } };
      atTestEnd(() => run('gpgconf', ['--kill', 'all'], options));
      const verify = (change: string) =>
        runToEnd('bash', ['-ec', `${change}\n${commandsOf(INSTALLING, 'Files of a release')}`], options);
      const downloads = readdirSync(release).filter((name) => name !== 'apt');
      for (const name of downloads) cpSync(join(release, name), join(directory, name));
      const { status, stdout } = await verify('');
      expect({ status, verified: stdout.match(/: OK$/gm)?.length }).toEqual({
        status: 0,
        verified: downloads.length - 2,
      });
      expect(await verify('rm *gz')).toMatchObject({ status: 0 });
      expect(await verify(`echo >>${deb()}`)).toMatchObject({ status: 1, stdout: expect.stringContaining('FAILED') });
      expect(await verify('sha256sum *.deb >SHA256SUMS')).toMatchObject({
        status: 1,
        stderr: expect.stringContaining('BAD signature'),
      });
    });

    it('lists exactly the dependencies that its Debian package bundles', async () => {
      const root = temporaryDirectory();
      const manifests = await inRelease(`dpkg-deb --extract ${deb()} ${root}
      find ${root} -regextype posix-extended -regex '.*/node_modules/(@[^/]+/)?[^/]+/package.json'`);
      const bundled = manifests.split('\n').map((path) => JSON.parse(readFileSync(path, 'utf8')));
      const { components } = JSON.parse(readFileSync(join(release, `archipelago-${VERSION}.cdx.json`), 'utf8'));
      const idOf = ({ name, version }: { name: string; version: string }) => `${name}@${version.replace(/^v/, '')}`;
      expect(components.map(idOf).sort()).toEqual([...new Set(bundled.map(idOf))].sort());
      const node = await maintainer.run(
        `${root}/usr/lib/archipelago/node_modules/node-*/bin/node -p process.versions.node`,
      );
      expect(components.flatMap(({ cpe }: { cpe?: string }) => cpe ?? [])).toEqual([
        expect.stringContaining(`:node.js:${node}:`),
      ]);
    });

    it('has a chart that pulls its image, which runs this version', async () => {
      const name = `${IMAGE}:${VERSION}`;
      const images = await inRelease(`helm template archipelago archipelago-chart-*.tgz --kube-version 1.34.0 \\
      --set 'voters={host1}' --set store.directory.claimName=store | grep -o 'image: .*archipelago.*' | tr -d '"' | sort -u`);
      expect(images).toBe(`image: ${name}`);
      expect(await inRelease('docker load --quiet --input archipelago-image-*')).toBe(`Loaded image: ${name}`);
      atTestEnd(() => run('docker', ['image', 'rm', name]));
      expect(await inRelease(`docker run --rm --network=none ${name} --version`)).toBe(VERSION);
      expect(await inRelease(`docker inspect --format '{{.Config.Env}}' ${name}`)).not.toContain('proxy');
    });

    it.each(['its npm archive', 'the git URL of its tag'])('runs the quick start from %s', async (origin) => {
      const prefix = temporaryDirectory();
      const environment = {
        PATH: [join(prefix, 'bin'), ...USER_PATH].join(delimiter),
        npm_config_prefix: prefix,
        npm_config_prefer_offline: 'true',
        ARCHIPELAGO_SOCKET: '',
        AWS_EC2_METADATA_DISABLED: 'true',
      };
      const typeIn = (directory: string, script: string) =>
        run('bash', ['-eo', 'pipefail', '-c', script], { directory, environment });
      const install = commandsOf(INSTALLING, 'Installing with npm');
      const url = `git+file://${maintainer.checkout}#v${VERSION}`;
      await typeIn(release, origin === 'its npm archive' ? install : install.replace(/\S+\.tgz/, url));
      const directory = dirname((await prepareCluster(atTestEnd)).directory);
      expect(await typeIn(directory, 'readlink -f "$(command -v archipelago)"')).toContain(prefix);
      const output = await typeIn(directory, blocksOf(QUICK_START, 'sh').slice(1).join('').replaceAll('npx ', ''));
      for (const shown of blocksOf(QUICK_START, 'text')) expect(output).toContain(shown);
    });

    it.each(['debian-12', 'debian-13'] as const)(
      'installs on a fresh %s host, which refuses another key and changed files',
      async (variant) => {
        const hosts = await Hosts.create(atTestEnd, variant);
        const host = await addHost(hosts, `--bind-ro=${await hosts.startCeph()}:/ceph`);
        const refusal = async (change: string) => {
          const { status, stdout, stderr } = await host.try(`(cd /var/site; ${change})\n${INSTALL}`);
          expect(status).toBe(100);
          await host.run(`test ! -e /usr/bin/archipelago
          cp /mnt/dist/${basename(release)}/apt/* /var/site; rm -f /var/lib/apt/lists/{,partial/}127.*`);
          return stdout + stderr;
        };
        const stranger = await maintainer.run('gpg --armor --export stranger');
        expect(await refusal(`echo '${stranger}' >archipelago.asc`)).toContain('is not signed');
        expect(await refusal('sed -i s/admin/games/ Packages')).toContain('Hash Sum mismatch');
        expect(await refusal(`printf 1234 | dd of=${deb()} bs=1 seek=1M conv=notrunc`)).toContain('Hash Sum mismatch');

        // apt must fetch this dependency itself.
        await host.run('apt-get --yes remove librados2');
        await host.run('rm /etc/apt/keyrings/archipelago.asc');
        expect(await host.run(`exec 2>&1; umask 027\n${INSTALL}`)).not.toMatch(/^[WE]: /m);
        expect(await installedVersion(host)).toBe(VERSION);
        expect(await host.run('journalctl --grep "GET /" --output cat'), 'S3 refuses such a path').not.toContain('/./');
        await host.run(`grep -E '^(.global.|fsid|mon.host)' /ceph/ceph.conf >/etc/ceph/ceph.conf
        install -m 640 -g archipelago /ceph/keyring /etc/ceph/ceph.client.archipelago.keyring
        archipelago cluster init --listen 10.0.0.1 --store rados --ceph-user client.archipelago --ceph-namespace ${NAMESPACE_PREFIX}1
        archipelago volume create web --size 1G`);
        await qemuIo(host, 'web', 'write -P 7 2M 1M', 'flush', 'read -P 7 2M 1M');
        // This calls the C++ interface of librados, which differs in version from that of the build on Debian 13.
        expect(await host.run('archipelago volume du')).toMatch(/^web +volume +1G +1(\.0+)?M /m);
        await host.run(`apt-get download python3-archipelago-openstack=${VERSION}`);
      },
    );

    async function hostWithPrevious() {
      const packages = temporaryDirectory();
      const script = join(await previousRelease(), 'scripts/package.ts');
      await run(process.execPath, [script, '--output', packages]);
      const host = await addHost(await Hosts.create(atTestEnd, 'debian-12'), `--bind-ro=${packages}:/mnt/packages`);
      await host.run('cp /mnt/packages/*.deb .; apt-get install --yes ./archipelago_*.deb');
      return host;
    }

    it('upgrades a Debian 12 host from the previous version under a running guest, and back', async ({ annotate }) => {
      const host = await hostWithPrevious();
      await host.run(`install -d -o archipelago /srv/store; archipelago cluster init --listen 10.0.0.1 --store-directory /srv/store
      archipelago volume create web --size 1G; systemctl enable --now archipelago-map@web`);
      const workload = await HostWorkload.start(host, 'web', 'upgrade');
      const previous = versionOf(PREVIOUS_LEVEL);
      for (const [commands, version] of [
        ['', previous],
        [INSTALL, VERSION],
        [commandsOf(UPGRADING, 'Downgrade'), previous],
        [UPGRADE, VERSION],
        ['archipelago cluster upgrade --finish', VERSION],
      ]) {
        expect(await host.run(`exec 2>&1\n${commands}`)).not.toContain('archipelago: warning');
        expect((await clusterStatus(host)).nodes[0].version).toBe(version);
        await workload.progress();
      }
      expect((await clusterStatus(host)).level).toBe(LATEST_LEVEL);
      await workload.stop();
      const { files, sectors } = await workload.verify();
      await annotate(`${files} closed files and ${sectors} guest writes verified`);
    });

    it('refuses a rolling upgrade below the floor before it changes anything, and upgrades a stopped node', async () => {
      const host = await hostWithPrevious();
      await host.run(
        'archipelago up --nodes 1 --keep-level --detach; archipelago down; systemctl enable --now archipelago@n1',
      );
      const state = () => host.run('archipelago --version; systemctl show --property=MainPID --value archipelago@n1');
      const before = await state();
      const refusal = await host.run(`exec 2>&1\n(set -e\n${INSTALL}\n) || true`);
      expect(refusal).toMatch(/is at feature level 1, .*upgrade --finish.*systemctl stop archipelago@n1/s);
      expect(await state()).toBe(before);
      await host.run(
        'systemctl stop archipelago@n1; apt-get install --yes archipelago; systemctl start archipelago@n1',
      );
      expect(await clusterStatus(host)).toMatchObject({ level: FLOOR_LEVEL, nodes: [{ version: VERSION }] });
      await qemuIo(host, 'first', 'write -P 7 2M 1M', 'read -P 7 2M 1M');
    });

    it('leaves no file of a build that fails', async () => {
      const empty = `${IMAGE}:empty`;
      await maintainer.run(`tar --create --files-from=/dev/null | docker import - ${empty}`);
      atTestEnd(() => run('docker', ['image', 'rm', empty]));
      expect(await build(`--base=${empty}`, '--output=dist/failed', '--compression=none')).toMatchObject({
        status: 1,
        stderr: expect.stringContaining('Building the image\ncannot build the release: docker failed'),
      });
      expect(readdirSync(dirname(release))).toEqual([basename(release)]);
    });

    it('refuses an image whose librados cannot read current keys', async () => {
      const { base, proxy } = await provideBaseImage(atTestEnd, '');
      const options = [`--key=releases`, `--base=${base}`, '--output=dist/old', '--compression=none'];
      expect(await maintainer.release(options, { http_proxy: proxy })).toMatchObject({
        status: 1,
        stderr: expect.stringMatching(/the image has librados 1[68]\..*aes256k/),
      });
    });

    it('stays installable after the next release, which a host takes only with a new pin', async () => {
      await maintainer.tag(NEXT_VERSION);
      const { status, stderr } = await build(`--keep=${release}`, '--compression=gzip');
      expect(status, stderr).toBe(0);
      const host = await addHost(await Hosts.create(atTestEnd, 'debian-12'));
      await host.run(`rm /var/site/*; cp /mnt/dist/archipelago-${NEXT_VERSION}/apt/* /var/site`);
      expect(await host.try(INSTALL.replace(/version [\d.]+/, 'version 0.1.')), 'a pin without a match').toMatchObject({
        stderr: expect.stringContaining('no installation candidate'),
      });
      for (const [commands, version] of [
        [`${INSTALL}apt-get --yes upgrade`, VERSION],
        [UPGRADE.replace(/version \d[\d.]+/, 'version 99.0.'), NEXT_VERSION],
        [`apt-get install --yes --allow-downgrades archipelago=${VERSION}`, VERSION],
        ['apt-mark hold archipelago; apt-get --yes upgrade', VERSION],
        ['apt-mark unhold archipelago; apt-get --yes upgrade', NEXT_VERSION],
      ] as const) {
        await host.run(commands);
        expect(await installedVersion(host), commands).toBe(version);
      }
      await host.run(`cd /var/site; echo '${await maintainer.run(RESIGN)}' >InRelease`);
      expect(await host.try(UPGRADE), 'after a change of the key').toMatchObject({ status: 100 });
    });
  },
);
