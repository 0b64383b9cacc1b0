/** Builds debian/Dockerfile with Docker, from local packages alone. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { basename, dirname, join, resolve } from 'node:path';
import { buildPackage, PACKAGE_TOOLS } from '../debian-package.ts';
import { SCRIPTS } from '../host.ts';
import type { Hosts } from '../hosts.ts';
import { run, runToEnd } from '../processes.ts';
import { imagesDirectory } from './images.ts';

/** For `requireTools`, in addition to `HOST_TOOLS`. */
export const PRODUCT_IMAGE_TOOLS = [...PACKAGE_TOOLS, 'docker'];
export const PRODUCT_REPOSITORY = 'localhost/archipelago';

const DOCKERFILE = resolve(import.meta.dirname, '../../../../debian/Dockerfile');

/**
 * Builds an image of this checkout for each tag, with the given package version. Resolves to the name of their archive,
 * for `importImages`. Docker keeps no image.
 */
export async function buildProductImages(hosts: Hosts, versions: Readonly<Record<string, string>>): Promise<string> {
  const id = randomUUID();
  const base = `localhost/archipelago-base:${id}`;
  const builds = Object.entries(versions).map(([tag, version]) => ({
    image: `${PRODUCT_REPOSITORY}:${tag}`,
    context: hosts.directory(`package-${tag}`),
    version,
  }));
  const images = builds.map(({ image }) => image);
  const baseArchive = (await run(join(SCRIPTS, 'debian'), ['base'])).trim();
  const proxy = await servePackages(join(dirname(baseArchive), 'packages'));
  try {
    await run('docker', ['import', baseArchive, base]);
    for (const { image, context, version } of builds) {
      await buildPackage(context, version);
      await run('docker', [
        'build',
        '--force-rm',
        '--network=host',
        `--build-arg=BASE=${base}`,
        `--build-arg=http_proxy=http://127.0.0.1:${(proxy.address() as AddressInfo).port}`,
        `--file=${DOCKERFILE}`,
        `--tag=${image}`,
        context,
      ]);
    }
    await run('docker', ['save', `--output=${join(imagesDirectory(hosts), `${id}.tar`)}`, ...images]);
    return `${id}.tar`;
  } finally {
    proxy.close();
    await runToEnd('docker', ['image', 'rm', ...images, base]);
  }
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
