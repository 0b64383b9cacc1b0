/** The image of the Helm chart, on the base of a release, against each release of Ceph and on an older kernel. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { NAMESPACE_PREFIX, stopCeph } from '../../../chaos/ceph/cluster.ts';
import { Ending } from '../../../chaos/process/ending.ts';
import { VERSION } from '../../../src/daemon/version.ts';
import { requireTools } from '../../support/tools.ts';
import { startCephOf } from '../support/ceph-releases.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { SCRIPTS } from '../support/host.ts';
import { HOST_TOOLS } from '../support/hosts.ts';
import { buildProductImage, PRODUCT_IMAGE_TOOLS, provideBaseImage } from '../support/kubernetes/product-images.ts';
import { atTestEnd, run } from '../support/processes.ts';

const SETUP_MS = 20 * 60_000;
const USE_STORE = `archipelago up --detach --nodes 1 --store rados --ceph-conf /tmp/ceph.conf \\
    --ceph-user client.archipelago --ceph-namespace ${NAMESPACE_PREFIX}image >&2
  archipelago volume create disk --size 1G >&2
  qemu-io -f raw -c 'write -P 7 1M 1M' "$(archipelago volume uri disk)" >&2
  archipelago volume snapshot disk@first >&2
  archipelago down >&2; archipelago up --detach >&2
  qemu-io -r -f raw -c 'read -P 7 1M 1M' "$(archipelago volume uri disk@first)" >&2
  archipelago volume du >&2
  archipelago doctor --json || true`;

requireTools([...HOST_TOOLS, ...PRODUCT_IMAGE_TOOLS, 'host-variants', 'ceph-osd'])("the chart's image", () => {
  const ending = new Ending();
  let image: string;
  const inImage = (script: string, ...options: string[]) =>
    run('docker', ['run', '--rm', '--init', '--workdir=/tmp', '--entrypoint=sh', ...options, image, '-ec', script]);

  beforeAll(async () => {
    const context = mkdtempSync(join(tmpdir(), 'image-'));
    ending.add(() => rmSync(context, { recursive: true }));
    image = await buildProductImage(await provideBaseImage(ending.add), context, 'image', VERSION, ending.add);
  }, SETUP_MS);
  afterAll(() => ending.run());

  it.each([
    [20, 'ceph-20', 'aes256k'],
    [18, 'debian-13', 'aes'],
    [16, null, 'aes'],
  ])('keeps a volume on a new Ceph %i, with its default keys', async (release, variant, type) => {
    const directory = temporaryDirectory();
    const root = variant === null ? directory : (await run(join(SCRIPTS, 'debian'), ['root', variant])).trim();
    atTestEnd(() => stopCeph(directory, false));
    await startCephOf(root, { directory, osds: 1 });
    const monitors = /^mon host.*/m.exec(readFileSync(join(directory, 'ceph.conf'), 'utf8'))![0];
    const key = /\[client.archipelago\]\s+key = (\S+)/.exec(readFileSync(join(directory, 'keyring'), 'utf8'))![1]!;
    expect([null, 'aes', 'aes256k'][Buffer.from(key, 'base64')[0]!]).toBe(type);

    const configure = `umask 077; echo ${key} >key; printf '[global]\\n${monitors}\\nkeyfile = /tmp/key\\n' >ceph.conf`;
    const { findings } = JSON.parse(await inImage(`${configure}\n${USE_STORE}`, '--network=host'));
    expect(findings.filter(({ check }: { check: string }) => check === 'ceph')).toMatchObject([
      { severity: 'note', finding: expect.stringMatching(`has librados 2\\d\\..* runs ${release}\\.`) },
      { severity: 'note', finding: expect.stringContaining('size 1') },
      { severity: 'note', finding: expect.stringContaining('size 1') },
    ]);
  });

  it('creates file systems without the features that need a kernel after Linux 5.14', async () => {
    const format = (command: string) => inImage(`truncate -s 1G disk; ${command}`, '--network=none');
    const xfs = await format('mkfs.xfs -K -f disk');
    for (const feature of ['nrext64', 'exchange', 'parent', 'metadir']) expect(xfs).toContain(`${feature}=0`);
    const ext4 = await format('mkfs.ext4 -qF disk; dumpe2fs -h disk | grep "^Filesystem features"');
    expect(ext4).toContain('metadata_csum');
    expect(ext4).not.toContain('orphan_file');
  });
});
