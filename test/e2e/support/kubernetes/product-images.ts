/** Builds debian/Dockerfile with Docker, from local packages alone. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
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
export const PRODUCT_IMAGE_TOOLS = [...PACKAGE_TOOLS, 'docker'];
/** Each test file has its own repository, so that it removes no Docker tag of another file that runs at the same time. */
export const PRODUCT_REPOSITORY = `localhost/archipelago-${randomUUID()}`;

const DOCKERFILE = resolve(import.meta.dirname, '../../../../debian/Dockerfile');

/**
 * Builds an image of this checkout for each tag, with the given package version. Resolves to the name of their archive,
 * for `importImages`. Docker keeps no image.
 */
export async function buildProductImages(hosts: Hosts, versions: Readonly<Record<string, string>>): Promise<string> {
  const archive = `${randomUUID()}.tar`;
  const images = Object.keys(versions).map((tag) => `${PRODUCT_REPOSITORY}:${tag}`);
  const ending = new Ending();
  try {
    const { base, proxy } = await provideBaseImage(ending.add);
    ending.add(() => runToEnd('docker', ['image', 'rm', ...images]));
    for (const [tag, version] of Object.entries(versions)) {
      const context = hosts.directory(`package-${tag}`);
      await buildPackage(context, version);
      await run('docker', [
        'build',
        '--force-rm',
        '--network=host',
        `--build-arg=BASE=${base}`,
        `--build-arg=http_proxy=${proxy}`,
        `--file=${DOCKERFILE}`,
        `--tag=${PRODUCT_REPOSITORY}:${tag}`,
        context,
      ]);
    }
    await run('docker', ['save', `--output=${join(imagesDirectory(hosts), archive)}`, ...images]);
    return archive;
  } finally {
    await ending.run();
  }
}

/** Imports a minimal Debian image. Its apt needs the proxy, which has the packages of the test hosts. */
export async function provideBaseImage(atEnd: AtEnd): Promise<{ base: string; proxy: string }> {
  const base = `localhost/archipelago-base:${randomUUID()}`;
  const archive = (await run(join(SCRIPTS, 'debian'), ['base'])).trim();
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
