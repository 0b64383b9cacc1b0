/** SIGHUP on real daemons: as a request to reload, and as the hangup of their terminal. */
import { once } from 'node:events';
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from 'node:tls';
import { expect, it } from 'vitest';
import { silentLog } from '../../../src/base/index.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { hasFront } from '../../../src/daemon/front/link.ts';
import { checkTokenFile } from '../../../src/daemon/http-access.ts';
import { tlsServer } from '../../../src/sockets/certificates.ts';
import { selfSignedCertificate } from '../../sockets/certificate.ts';
import { requireTools } from '../../support/tools.ts';
import { waitFor } from '../../support/wait.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { atTestEnd, LAUNCHER, runBeside } from '../support/processes.ts';

const NOBODY = 65_534;

async function openTls(host: string, port: number, ca: string) {
  const socket = connect({ host, port, ca, checkServerIdentity: () => undefined });
  atTestEnd(() => socket.destroy());
  await once(socket, 'secureConnect');
  return socket;
}

daemonTest('SIGHUP reloads the certificates of all listeners, and ends no process', async () => {
  const cluster = await startCluster({ nodes: 1 });
  await cluster.down();
  const path = (name: string) => join(cluster.directory, 'n1', name);
  const install = (pair: { cert: string; key: string }) => {
    for (const [name, content] of Object.entries(pair)) writeFileSync(path(name), content);
  };
  const [first, second] = [selfSignedCertificate(), selfSignedCertificate()];
  install(first);
  writeFileSync(path('token'), 'secret', { mode: 0o600 });
  const tls = 'cert = "cert"\nkey = "key"\n';
  const { host, port: objectsPort } = loadConfig(path('node.toml')).objects!;
  const filesPort = loadConfig(path('node.toml')).files!.port;
  // The cluster has its own loopback address, and its ports begin at 20000.
  const adminPort = 19_999;
  writeFileSync(path('node.toml'), readFileSync(path('node.toml'), 'utf8').replace('[objects]\n', `[objects]\n${tls}`));
  appendFileSync(path('node.toml'), `\n[http]\nlisten = "${host}:${adminPort}"\ntokenFile = "token"\n${tls}`);
  await cluster.startFront('n1');
  await cluster.up();
  await cluster.json('account', 'create', 'demo');
  const earlier = await waitFor(() => openTls(host, objectsPort, first.cert));
  earlier.write('GET /info HTTP/1.1\r\nHost: node\r\n\r\n');
  await once(earlier, 'data');
  const data = cluster.dataPid('n1')!;
  const front = Number(/^PPid:\s+(\d+)/m.exec(readFileSync(`/proc/${data}/status`, 'utf8'))?.[1]);
  const pids = () => [cluster.dataPid('n1'), cluster.filesPid('n1')];
  const before = pids();
  const logged = (text: string) =>
    readFileSync(path('node.log'), 'utf8')
      .split('\n')
      .filter((line) => line.includes(text));

  // The files are unchanged, so only the signal can cause these lines. The files page uses those of `objects`.
  cluster.signalControl('n1', 'SIGHUP');
  await waitFor(() =>
    expect(
      logged('reloaded the TLS')
        .map((line) => JSON.parse(line).listener)
        .sort(),
    ).toEqual(['http', 'objects', 'objects']),
  );

  install(second);
  writeFileSync(path('token'), '');
  process.kill(-front, 'SIGHUP');
  cluster.signal('n1', 'SIGHUP');
  await waitFor(() => expect(logged("cannot use 'http.tokenFile'")).toHaveLength(1));
  for (const port of [adminPort, objectsPort, filesPort]) await openTls(host, port, second.cert);
  await cluster.createVolume('disk', '1M', 'n1');
  expect(pids()).toEqual(before);
  expect(earlier.closed).toBe(false);
});

requireTools(['root'])('a node without root', () => {
  it('names the remedy for a token or key that only root can read', () => {
    const file = join(temporaryDirectory(), 'secret');
    writeFileSync(file, 'secret', { mode: 0o600 });
    const refusal = expect.objectContaining({
      code: 'forbidden',
      hint: expect.stringMatching(new RegExp(`chown \\d+ ${file}`)),
    });
    const limits = { headersTimeout: 1_000, connectionsCheckingInterval: 1_000 };
    process.seteuid!(NOBODY);
    try {
      expect(() =>
        checkTokenFile({ listen: { host: '127.0.0.1', port: 0, tls: null }, tokenFile: file }, silentLog),
      ).toThrow(refusal);
      expect(() => tlsServer('http', { certFile: file, keyFile: file }, limits, () => undefined, silentLog)).toThrow(
        refusal,
      );
    } finally {
      process.seteuid!(0);
    }
  });
});

/**
 * Runs a command in a terminal of its own, and closes the terminal at SIGUSR1. Prints the exit status of the command.
 */
const IN_TERMINAL = `
import os, pty, signal, sys
pid, terminal = pty.fork()
if pid == 0:
    os.execv(sys.argv[2], sys.argv[2:])
signal.signal(signal.SIGUSR1, lambda *_: os.close(terminal))
with open(sys.argv[1], 'wb', buffering=0) as output:
    output.write(b'%d\\n' % os.getpid())
    try:
        while text := os.read(terminal, 4096):
            output.write(text)
    except OSError:
        pass
print(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))`;

/** Resolves to the exit status of the command. */
async function hangUp(
  args: readonly string[],
  isReady: (output: string) => boolean | Promise<boolean>,
): Promise<string> {
  const file = join(temporaryDirectory(), 'terminal');
  const ended = runBeside('python3', ['-c', IN_TERMINAL, file, process.execPath, LAUNCHER, ...args]);
  await waitFor(async () => expect(await isReady(readFileSync(file, 'utf8'))).toBe(true));
  process.kill(Number.parseInt(readFileSync(file, 'utf8'), 10), 'SIGUSR1');
  return (await ended).stdout.trim();
}

requireTools(['python3'])('a terminal hangup', () => {
  daemonTest('cleanly stops `node start`, `node front`, and the cluster of `up`', async () => {
    const cluster = await startCluster({ nodes: 1 });
    const directory = join(cluster.directory, 'n1');
    const config = ['--config', join(directory, 'node.toml')];
    await cluster.terminate('n1');
    expect(await hangUp(['node', 'start', ...config], () => cluster.ready('n1').then(() => true))).toBe('0');
    expect(cluster.dataPid('n1')).toBeNull();
    expect(await hangUp(['node', 'front', ...config], (output) => output.includes('"ready"'))).toBe('0');
    expect(await hasFront(directory)).toBe(false);
    // Its exit status only reports that the output has gone.
    await hangUp(['up', '--data', cluster.directory], (output) => output.includes('is up in'));
    expect([cluster.nodes, cluster.dataPid('n1')]).toEqual([[], null]);
  });
});
