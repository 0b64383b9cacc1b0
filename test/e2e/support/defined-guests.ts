/** A guest for each kind of definition that `volume uri` prints. `qemu-io` has QEMU's NBD client, and starts faster. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { RawAdminClient } from '../../../chaos/process/raw-admin.ts';
import { parseNbdUri } from '../../../src/nbd/uri.ts';
import { atTestEnd } from './processes.ts';
import { eventually, sleep } from './wait.ts';

export interface Definition {
  readonly format: 'uri' | 'qemu' | 'ganeti';
  readonly byId?: true;
  readonly flag?: 'guest' | 'bound';
  readonly tcp?: true;
}

/** libvirt's XML has the export of QEMU's definition, and `--pinned` has that of a definition by id. */
export const DEFINITIONS = {
  uri: { format: 'uri' },
  qemu: { format: 'qemu' },
  'ganeti by id': { format: 'ganeti', byId: true },
  guest: { format: 'qemu', flag: 'guest' },
  bound: { format: 'qemu', flag: 'bound' },
  'tcp uri': { format: 'uri', tcp: true },
  'tcp qemu': { format: 'qemu', tcp: true },
} satisfies Record<string, Definition>;

/** Where a guest keeps its data. A read of sector 0 would look like a start. */
export const DATA_RANGE = '70M 4k';
export const VOLUME_BYTES = 80 << 20;

/** Returns the image name for `qemu-io`. A refused guest gives up after a second. */
export async function printDefinition(admin: RawAdminClient, name: string, { format, byId, flag, tcp }: Definition) {
  if (flag === 'bound') await admin.request('openVolume', { name, body: { sticky: true } });
  const address = byId ? `id:${(await admin.request('volumeInfo', { name })).id}` : name;
  const view = await admin.request('volumeUri', { name: address, query: { format, ...(flag && { [flag]: true }) } });
  const text = (tcp ? view.tcpUri! : view.uri).replace(/(?<="reconnect-delay":)\d+/, '1');
  if (format !== 'uri') return format === 'qemu' ? rawImageOn(JSON.parse(text)) : text.replaceAll(',,', ',');
  const target = parseNbdUri(text);
  if ('socket' in target || target.tls === undefined) return text;
  // QEMU has no URIs for TLS.
  const server = { type: 'inet', host: target.host, port: String(target.port) };
  return rawImageOn({ driver: 'nbd', server, export: target.exportName, 'tls-creds': 'tls0' });
}

const rawImageOn = (file: object) => `json:${JSON.stringify({ driver: 'raw', file })}`;

export type Finding = 'its data' | 'errors' | 'OTHER DATA';

export type Guest = ReturnType<typeof startGuest> & { readonly name: string };

export function startGuest(image: string, options: readonly string[] = []) {
  const child = spawn('stdbuf', ['-oL', 'qemu-io', ...options, '-f', 'raw', image]);
  let output = '';
  let hasEnded = false;
  const closed = once(child, 'close').then(() => {
    hasEnded = true;
  });
  // A guest that could not start has closed its input.
  child.stdin.on('error', () => {});
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => {
      output += text;
    });
  const request = async (command: string, range = DATA_RANGE): Promise<Finding> => {
    output = '';
    child.stdin.write(`${command} ${range}\n`);
    await eventually(`the guest has ended '${command}'`, () => hasEnded || /ops\/sec|(read|write) failed/.test(output));
    if (output.includes('Pattern verification failed')) return 'OTHER DATA';
    return output.includes('ops/sec') ? 'its data' : 'errors';
  };
  const stop = async () => {
    child.kill('SIGKILL');
    await closed;
  };
  atTestEnd(stop);
  return {
    /** A starting QEMU reads sector 0, which tells it from a guest that reconnects over TCP. */
    boot: () => request('read', '0 512'),
    write: () => request('write -f -P 7'),
    /** Without `reconnect-delay`, QEMU fails the requests that precede its reconnection. */
    async look(attempts: number): Promise<Finding> {
      for (let attempt = 0; attempt < attempts; attempt++) {
        const finding = await request('read -P 7');
        if (finding !== 'errors') return finding;
        await sleep(500);
      }
      return 'errors';
    },
    stop,
  };
}
