/** Three nodes in a network namespace, behind HAProxy with the configurations of the guide. */
import { readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { parse, stringify } from 'smol-toml';
import { onTestFailed } from 'vitest';
import { blocksOf } from '../../../chaos/fixtures/manual.ts';
import { NEW_BROWSER_CERTIFICATE } from '../../sockets/certificate.ts';
import { startCluster } from './cluster.ts';
import { configOf } from './health/fault.ts';
import { atTestEnd, run, runBeside } from './processes.ts';
import type { CreatedUser } from './s3.ts';
import { eventually } from './wait.ts';

export const HAPROXY_TOOLS = ['root', 'haproxy', 'ip', 'iptables', 'nsenter', 'openssl', 'setpriv'];

const NAMESPACE = `archipelago-haproxy-${process.pid}`;
const ENTER = `--net=/run/netns/${NAMESPACE}`;
const ENDPOINT = 'https://127.0.0.1';

function guideBlock(language: string, servesFiles: boolean): string {
  const files = servesFiles ? blocksOf('docs/guides/files-in-the-browser.md', language, 'Load balancer') : [];
  return [blocksOf('docs/guides/objects.md', language, 'Balance the load')[0], ...files].join('\n');
}

/** The nodes share an address, so the firewall recognizes a node's connections by its group. */
const groupOf = (node: string) => String(61_000 + Number(node.slice(1)));
const iptables = (rule: string) => run('nsenter', [ENTER, 'iptables', ...rule.split(' ')]);

export async function startBalancedCluster({ servesFiles = false } = {}) {
  await run('ip', ['netns', 'add', NAMESPACE]);
  atTestEnd(() => run('ip', ['netns', 'delete', NAMESPACE]));
  await run('ip', ['-n', NAMESPACE, 'link', 'set', 'lo', 'up']);
  // Connections are tracked only while a rule needs that. One whose handshake was missed would escape the next cut.
  await iptables('-A FORWARD -m connmark --mark 0');
  const cluster = await startCluster({ store: 'file' });
  await cluster.killAll();
  for (const [place, node] of cluster.names.entries()) {
    const settings = guideBlock('toml', servesFiles)
      .replaceAll('10.0.0.1:', `127.0.1.${place + 1}:`)
      .replace('10.0.0.10', '127.0.0.1')
      .replaceAll('https://example-files.org', ENDPOINT);
    const file = configOf(cluster, node);
    writeFileSync(file, stringify({ ...parse(readFileSync(file, 'utf8')), ...parse(settings) }));
    cluster.surroundings.set(node, ['nsenter', ENTER, 'setpriv', '--keep-groups', '--regid', groupOf(node)]);
  }
  await Promise.all(cluster.names.map((node) => cluster.start(node)));
  await cluster.ready();
  const { s3, user, key } = await cluster.json<CreatedUser>('account', 'create', 'demo');
  const { certificate, upServers, receivedBytes } = await startHaproxy(cluster.directory, servesFiles);
  const environment = {
    PATH: process.env['PATH'],
    HOME: cluster.directory,
    AWS_ACCESS_KEY_ID: s3.accessKey,
    AWS_SECRET_ACCESS_KEY: s3.secretKey,
    AWS_DEFAULT_REGION: 'us-east-1',
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_CA_BUNDLE: certificate,
    NODE_EXTRA_CA_CERTS: certificate,
  };
  let cuts = 0;
  return {
    cluster,
    endpoint: ENDPOINT,
    files: { origin: `${ENDPOINT}:8443`, user: `demo:${user}`, key, receivedBytes },
    /** The arguments of `nsenter` before the command line of a client. */
    asClient: [ENTER, 'env', '-i', ...Object.entries(environment).map((pair) => pair.join('='))],
    expectServers: (nodes: readonly string[]) =>
      eventually(`HAProxy uses ${nodes}`, async () => String(await upServers()) === String(nodes), 120_000),
    /** Silently drops the node's packets in both directions. */
    async cutOff(node: string, from: 'nodes' | 'everything') {
      const spared = from === 'nodes' ? ' ! --sport 8080' : '';
      // A connection keeps its mark after `reconnect`, so each cut needs its own.
      const mark = ++cuts;
      await iptables(`-A OUTPUT -p tcp${spared} -m owner --gid-owner ${groupOf(node)} -j CONNMARK --set-mark ${mark}`);
      await iptables(`-A INPUT -m connmark --mark ${mark} -j DROP`);
    },
    reconnect: () => iptables('-F INPUT').then(() => iptables('-F OUTPUT')),
  };
}

async function startHaproxy(directory: string, servesFiles: boolean) {
  const [certificate, file, socket] = [
    join(directory, 'objects.pem'),
    join(directory, 'haproxy.cfg'),
    join(directory, 'stats'),
  ];
  await run('openssl', [...NEW_BROWSER_CERTIFICATE.split(' '), '-keyout', certificate, '-out', certificate]);
  const configuration = guideBlock('haproxy', servesFiles)
    .replace('user haproxy', `user nobody\nstats socket ${socket}`)
    .replace('group haproxy', 'group nogroup')
    .replaceAll('/etc/haproxy/objects.pem', certificate)
    .replaceAll('10.0.0.', '127.0.1.');
  writeFileSync(file, `${configuration}\n`);
  let failure: string | null = null;
  void runBeside('nsenter', [ENTER, 'haproxy', '-db', '-f', file]).then(({ stderr }) => {
    failure = stderr;
  });
  onTestFailed(() => void process.stderr.write(`HAProxy: ${failure}`));
  const statistics = async () => {
    if (failure !== null) throw new Error(`HAProxy has exited: ${failure}`);
    const connection = connect(socket);
    connection.write('show stat\n');
    // The socket is missing until HAProxy has started.
    return text(connection).catch(() => '');
  };
  /** Counts all requests of the files page, with their headers. */
  const receivedBytes = async () => Number(/^files,FRONTEND,.*/m.exec(await statistics())![0].split(',')[8]);
  const upServers = async () => {
    const table = await statistics();
    const servers = [...table.matchAll(/^gateways,(n\d),.*?,(DOWN|UP,.*L7OK),/gm)];
    return servers.length < 3 ? null : servers.filter(([, , state]) => state !== 'DOWN').map(([, name]) => name);
  };
  return { certificate, upServers, receivedBytes };
}
