/** Sets up NBD over TLS on node n1 with the commands and the configuration of the guide. */
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { blocksOf } from '../fixtures/manual.ts';
import { run } from './programs.ts';

const GUIDE = 'docs/guides/virtual-machines.md';

/** The port is below those of a local cluster, whose loopback address `host` must be. The node must be restarted. */
export async function configureTls(clusterDirectory: string, host: string) {
  const block = (language: string) =>
    blocksOf(GUIDE, language, 'NBD over TLS')[0]!.replaceAll('10.0.0.1', host).replace('10809', '19989');
  const [directory, node] = [join(dirname(clusterDirectory), 'pki'), join(clusterDirectory, 'n1')];
  mkdirSync(directory);
  await run('sh', ['-ec', `cd "$0"\n${block('sh')}`, directory]);
  cpSync(join(directory, 'n1'), node, { recursive: true });
  const [withoutNbd] = readFileSync(join(node, 'node.toml'), 'utf8').split('\n[nbd]');
  writeFileSync(join(node, 'node.toml'), `${withoutNbd}\n${block('toml')}`);
  const client = join(directory, 'host7');
  return {
    /** The directories with the certificates of the client `host7`, and of the server. */
    client,
    server: join(directory, 'n1'),
    uri: (name: string, port = 19_989) => `nbds://${host}:${port}/${name}?tls-certificates=${client}`,
  };
}
