/** Builds debian/Dockerfile with Docker, from local packages alone. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { cp, readFile, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { basename, dirname, join, resolve } from 'node:path';
import { type AtEnd, Ending } from '../../../../chaos/process/ending.ts';
import { buildPackage, PACKAGE_TOOLS } from '../debian-package.ts';
import { SCRIPTS } from '../host.ts';
import type { Hosts } from '../hosts.ts';
import { run, runToEnd } from '../processes.ts';
import { imagesDirectory } from './images.ts';

/** For `requireTools`, in addition to `HOST_TOOLS`. */
export const PRODUCT_IMAGE_TOOLS = [...PACKAGE_TOOLS, 'docker', 'ceph-20'];
/** Each test file has its own repository, so that it removes no Docker tag of another file that runs at the same time. */
export const PRODUCT_REPOSITORY = `localhost/archipelago-${randomUUID()}`;

const HOME = '/usr/lib/archipelago';
const BINDING = 'build/archipelago_rados.node';
const DOCKERFILE = resolve(import.meta.dirname, '../../../../debian/Dockerfile');

/**
 * Builds an image of this checkout for each tag, with the given package version. Resolves to the name of their archive,
 * for `importImages`. Docker keeps no image. `programs` has further tags: each is the first image with the `src`, `bin`
 * and version of another directory, which is much faster than another package.
 */
export async function buildProductImages(
  hosts: Hosts,
  versions: Readonly<Record<string, string>>,
  programs: Readonly<Record<string, string>> = {},
): Promise<string> {
  const archive = `${randomUUID()}.tar`;
  const ending = new Ending();
  try {
    const base = await provideBaseImage(ending.add);
    const images: string[] = [];
    for (const [tag, version] of Object.entries(versions))
      images.push(await buildProductImage(base, hosts.directory(`package-${tag}`), tag, version, ending.add));
    for (const [tag, program] of Object.entries(programs))
      images.push(await replaceProgram(images[0]!, program, hosts.directory(`program-${tag}`), tag, ending.add));
    await run('docker', ['save', `--output=${join(imagesDirectory(hosts), archive)}`, ...images]);
    return archive;
  } finally {
    await ending.run();
  }
}

/** Builds the package in the empty directory `context`, and then the image. Resolves to the image's name. */
export async function buildProductImage(
  { base, proxy }: BaseImage,
  context: string,
  tag: string,
  version: string,
  atEnd: AtEnd,
): Promise<string> {
  const image = `${PRODUCT_REPOSITORY}:${tag}`;
  await buildPackage(context, version);
  atEnd(() => runToEnd('docker', ['image', 'rm', image]));
  const options = [`--build-arg=BASE=${base}`, `--build-arg=http_proxy=${proxy}`, `--file=${DOCKERFILE}`];
  await run('docker', ['build', '--force-rm', '--network=host', ...options, `--tag=${image}`, context]);
  return image;
}

async function replaceProgram(
  base: string,
  program: string,
  context: string,
  tag: string,
  atEnd: AtEnd,
): Promise<string> {
  const image = `${PRODUCT_REPOSITORY}:${tag}`;
  for (const name of ['src', 'bin']) await cp(join(program, name), join(context, name), { recursive: true });
  // A release loads only the binding of its own sources. A copy of this checkout has no script, and keeps the image's.
  const build = join(program, 'scripts/build-rados.sh');
  if (existsSync(build)) {
    await run('sh', [build]);
    await cp(join(program, BINDING), join(context, BINDING));
  }
  const { version } = JSON.parse(await readFile(join(program, 'package.json'), 'utf8'));
  const dockerfile = `FROM ${base}
    USER root
    RUN cd ${HOME} && rm -r src bin && sed -i '/"version"/ s/: ".*"/: "${version}"/' package.json
    COPY . ${HOME}/
    USER 61007:61007`;
  await writeFile(join(context, 'Dockerfile'), dockerfile);
  atEnd(() => runToEnd('docker', ['image', 'rm', image]));
  await run('docker', ['build', '--force-rm', '--network=host', `--tag=${image}`, context]);
  return image;
}

interface BaseImage {
  readonly base: string;
  readonly proxy: string;
}

/**
 * Imports a minimal Debian image, by default of the release that debian/Dockerfile names. Its apt needs the proxy, which
 * has the packages of that variant of `hosts/debian`.
 */
export async function provideBaseImage(atEnd: AtEnd, variant = 'ceph-20'): Promise<BaseImage> {
  const base = `localhost/archipelago-base:${randomUUID()}`;
  const archive = (await run(join(SCRIPTS, 'debian'), ['base', variant])).trim();
  const server = await servePackages(join(dirname(archive), 'packages'));
  atEnd(() => server.close());
  await run('docker', ['import', archive, base]);
  atEnd(() => runToEnd('docker', ['image', 'rm', base]));
  return { base, proxy: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

/** An HTTP proxy for apt that responds to every URL with the directory's file of that name. */
async function servePackages(directory: string): Promise<Server> {
  const server = createServer(({ url = '' }, response) => {
    readFile(join(directory, basename(decodeURIComponent(url)))).then(
      (content) => response.end(content),
      () => response.writeHead(404, { 'content-length': 0 }).end(),
    );
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return server;
}
