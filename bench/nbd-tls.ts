/**
 * NBD over TLS on loopback, compared with nbdkit's file plugin with TLS.
 *
 * Both verify the client's certificate, and serve from the page cache. The client is nbdcopy with one connection and 16
 * requests in flight.
 *
 * Arguments: `--size M` in MiB (default 512; 4 KiB requests cover a quarter of it), `--rounds N` (default 3).
 */
import { randomBytes } from 'node:crypto';
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { prepareCluster } from '../chaos/process/cluster.ts';
import { configureTls } from '../chaos/process/nbd-tls.ts';
import { run as execute } from '../chaos/process/programs.ts';
import { loadConfig } from '../src/daemon/config.ts';
import type { BenchResult } from './main.ts';
import { figure, middlePair, type Pair } from './support/figures.ts';
import { interruptible } from './support/interruptible.ts';
import { startServer, stopServer } from './support/processes.ts';

const PEER_PORT = 19_988;

export function run(args: readonly string[]): Promise<BenchResult[]> {
  const options = { size: { type: 'string', default: '512' }, rounds: { type: 'string', default: '3' } } as const;
  const { values } = parseArgs({ args: [...args], options });
  return interruptible(async ({ atEnd }) => {
    const cluster = await prepareCluster(atEnd);
    await cluster.up('--nodes', '1');
    await cluster.down();
    const { host } = loadConfig(join(cluster.directory, 'n1/node.toml')).objects!;
    const tls = await configureTls(cluster.directory, host);
    await cluster.up();
    const files = join(cluster.directory, '../files');
    const [source, pidFile] = [join(files, 'source'), join(files, 'pid')];
    mkdirSync(files);
    const listen = ['--foreground', `--pidfile=${pidFile}`, `--ipaddr=${host}`, `--port=${PEER_PORT}`];
    const secure = ['--tls=require', '--tls-verify-peer', `--tls-certificates=${tls.server}`];
    const peer = await startServer('nbdkit', [...listen, ...secure, 'file', `dir=${files}`], pidFile);
    atEnd(() => stopServer(peer));

    const results: BenchResult[] = [];
    for (const requestKib of [1024, 4]) {
      const [name, sizeMib] = [`disk${requestKib}`, Number(values.size) / (requestKib === 4 ? 4 : 1)];
      writeFileSync(source, randomBytes(sizeMib * 2 ** 20));
      copyFileSync(source, join(files, name));
      await cluster.json('volume', 'import', source, name);
      await cluster.json('access', 'grant', name, 'host7');
      for (const direction of ['write', 'read']) {
        const measure = async (uri: string) =>
          sizeMib / (await copySeconds(requestKib, direction === 'write' ? [source, uri] : [uri, 'null:']));
        const pairs: Pair[] = [];
        for (let round = 0; round < Number(values.rounds); round++)
          pairs.push({ ours: await measure(tls.uri(name)), peer: await measure(tls.uri(name, PEER_PORT)) });
        const { ours, peer } = middlePair(pairs);
        results.push(figure(`sequential ${requestKib} KiB ${direction}s over TLS`, ours, peer, 'MiB/s', null));
      }
    }
    return results;
  });
}

async function copySeconds(requestKib: number, ends: readonly string[]): Promise<number> {
  const beganMs = performance.now();
  await execute('nbdcopy', ['--connections=1', '--requests=16', `--request-size=${requestKib * 1024}`, ...ends]);
  return (performance.now() - beganMs) / 1000;
}
