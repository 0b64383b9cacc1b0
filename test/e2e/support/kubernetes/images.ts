/** Container images under the names that the manifests use, made from local files: the hosts can pull nothing. */
import { createHash } from 'node:crypto';
import { cpSync, mkdirSync, readFileSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import type { Host } from '../host.ts';
import type { Hosts } from '../hosts.ts';
import { run } from '../processes.ts';

const CHECKOUT = resolve(import.meta.dirname, '../../../..');
const SIDECAR = relative(CHECKOUT, join(import.meta.dirname, 'fake-sidecar.ts'));
const SIDECAR_FILES = [
  SIDECAR,
  'package.json',
  'test/integrations/csi/calls.ts',
  'src/integrations/csi',
  ...['@grpc', '@js-sdsl', '@protobufjs', 'protobufjs', 'long', 'lodash.camelcase'].map(
    (name) => `node_modules/${name}`,
  ),
];
/** The other sidecars are idle. */
const SIDECAR_ROLES = /csi-(?:provisioner|attacher|node-driver-registrar)|livenessprobe/;
const IDLE = ['sh', '-c', 'trap exit TERM; sleep 365d & wait', 'idle'];
const ENVIRONMENT = [
  'PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin',
  'NODE_EXTRA_CA_CERTS=/var/run/secrets/kubernetes.io/serviceaccount/ca.crt',
];

export const SANDBOX_IMAGE = 'localhost/sandbox:1';
/** The archive that `buildImages` writes. */
export const STAND_INS = 'images.tar';
/** Where Kubernetes hosts have `imagesDirectory`. */
export const IMAGES_MOUNT = '/opt/images';

export const imagesDirectory = (hosts: Hosts) => hosts.directory('images');

/** `archive` is the name of a file in `imagesDirectory`. */
export async function importImages(archive: string, targets: readonly Host[]): Promise<void> {
  await Promise.all(targets.map((host) => host.run(`ctr --namespace k8s.io images import ${IMAGES_MOUNT}/${archive}`)));
}

/** Writes `STAND_INS` into the directory, in the format of `docker save`. `busybox` must be statically linked. */
export async function buildImages(directory: string, busybox: string): Promise<void> {
  const base = await buildLayer(directory, 'busybox', async (root) => {
    cpSync(busybox, join(root, 'bin/busybox'));
    const applets = (await run(join(root, 'bin/busybox'), ['--list'])).trim().split('\n');
    for (const applet of applets) if (applet !== 'busybox') symlinkSync('busybox', join(root, 'bin', applet));
  });
  const sidecar = await buildLayer(directory, 'sidecar', async (root) => {
    cpSync(process.execPath, join(root, 'node'));
    for (const [library] of (await run('ldd', [process.execPath])).matchAll(/\/\S+/g))
      cpSync(realpathSync(library), join(root, library));
    for (const file of SIDECAR_FILES) cpSync(join(CHECKOUT, file), join(root, 'checkout', file), { recursive: true });
  });
  const names = readFileSync(join(CHECKOUT, 'kubernetes/driver.yaml'), 'utf8').match(/(?<=image: )\S+/g)!;
  const manifest = [...new Set([SANDBOX_IMAGE, ...names])].map((name, index) => {
    const role = SIDECAR_ROLES.exec(name)?.[0];
    const layer = role === undefined ? base : sidecar;
    const config = {
      Env: ENVIRONMENT,
      Entrypoint: role === undefined ? IDLE : ['/node', `/checkout/${SIDECAR}`, role],
    };
    const architecture = process.arch === 'x64' ? 'amd64' : process.arch;
    writeFileSync(
      join(directory, `${index}.json`),
      JSON.stringify({ architecture, os: 'linux', config, rootfs: { type: 'layers', diff_ids: [layer.digest] } }),
    );
    return { Config: `${index}.json`, Layers: [layer.file], RepoTags: [name] };
  });
  writeFileSync(join(directory, 'manifest.json'), JSON.stringify(manifest));
  await run(
    'tar',
    [
      '--create',
      `--file=${STAND_INS}`,
      'manifest.json',
      base.file,
      sidecar.file,
      ...manifest.map(({ Config }) => Config),
    ],
    {
      directory,
    },
  );
}

async function buildLayer(
  directory: string,
  name: string,
  fill: (root: string) => Promise<void>,
): Promise<{ file: string; digest: string }> {
  const file = `${name}.tar`;
  mkdirSync(join(directory, name));
  await fill(join(directory, name));
  await run('tar', ['--create', '--mode=a+rX', `--file=${file}`, `--directory=${name}`, '.'], { directory });
  return {
    file,
    digest: `sha256:${createHash('sha256')
      .update(readFileSync(join(directory, file)))
      .digest('hex')}`,
  };
}
