/** Three nodes with the default configuration, each on its own NFS client. Node `nN` is on host N. */
import type { UmlGuest } from '../../chaos/process/uml/guest.ts';
import { AS_USER, addHost, ENVIRONMENT, MOUNT, onHost, PROJECT, startServer } from '../../chaos/process/uml/nfs.ts';

export const DATA = '/run/test/data';
export const BLOCKING_CALLS = '/run/test/blocking-calls';
/** The object gateway, on host 2. */
export const GATEWAY = '127.0.0.1:8080';
const WRITERS = '/run/test/writers.sock';
const CURL = 'curl --silent --show-error --fail-with-body';

export const socketOf = (host: number) => `${DATA}${host}/n${host}/admin.sock`;
export const logOf = (host: number) => `/run/test/n${host}.log`;
export const uriOf = (host: number, volume: string) => `nbd+unix:///${volume}?socket=${DATA}${host}/n${host}/nbd.sock`;

export class NfsCluster {
  readonly guest: UmlGuest;

  constructor(guest: UmlGuest) {
    this.guest = guest;
  }

  async create(): Promise<void> {
    await startServer(this.guest);
    for (const host of [1, 2, 3]) await addHost(this.guest, host);
    await this.guest.run(`${ENVIRONMENT}; ${AS_USER} setsid -f node test/nfs/guest/writers.ts ${WRITERS}`);
    await this.run(
      1,
      `touch ${BLOCKING_CALLS}
      archipelago up --detach --nodes 1 --data ${DATA}1 --listen /ip4/10.0.0.1/tcp/7001 --store-directory ${MOUNT}
      archipelago down --data ${DATA}1`,
    );
    await this.start(1);
    await this.ready(1);
    for (const host of [2, 3]) {
      const gateway = host === 2 ? `--objects ${GATEWAY}` : '';
      await this.run(
        host,
        `ARCHIPELAGO_SOCKET=${socketOf(1)} archipelago cluster invite |
          archipelago cluster join - --name n${host} --data ${DATA}${host} --listen 10.0.0.${host} ${gateway}`,
      );
      await this.start(host);
      await this.ready(host);
    }
  }

  /** Runs a script on a host, as the nodes' user. */
  run(host: number, script: string): Promise<string> {
    return this.guest.run(onHost(host, `export ARCHIPELAGO_SOCKET=${socketOf(host)}\n${script}`, AS_USER));
  }

  async start(host: number): Promise<void> {
    await this.run(
      host,
      `export STORE=${MOUNT} BLOCKING_CALLS=${BLOCKING_CALLS}
      export NODE_OPTIONS=--import=${PROJECT}/test/nfs/guest/blocking-calls.ts
      setsid -f archipelago node start --config ${DATA}${host}/n${host}/node.toml &>>${logOf(host)}`,
    );
  }

  async ready(host: number): Promise<void> {
    const retries = '--retry 200 --retry-delay 2 --retry-all-errors';
    await this.until(`${CURL} ${retries} --unix-socket ${socketOf(host)} http://localhost/readyz`);
  }

  /** Waits until a command succeeds. */
  async until(command: string): Promise<void> {
    await this.guest.run(`until { ${command}; } &>/dev/null; do
      [ $SECONDS -lt 300 ] || { tail /run/test/*.log; exit 1; }; sleep 3
    done`);
  }

  /** Returns a command that prints the ids of the processes of a host's node. */
  processesOf(host: number): string {
    return `pgrep --ns $(</run/host${host}) --nslist net | grep -vx $(</run/host${host})`;
  }

  async signal(host: number, signal: 'STOP' | 'CONT' | 'KILL'): Promise<void> {
    await this.guest.run(`kill -${signal} $(${this.processesOf(host)})`);
  }

  async api<Result>(host: number, method: string, path: string, body?: object): Promise<Result> {
    const data = body === undefined ? '' : `--json '${JSON.stringify(body)}'`;
    const request = `-X ${method} ${data} 'http://localhost/v1/${path}'`;
    return JSON.parse((await this.guest.run(`${CURL} --unix-socket ${socketOf(host)} ${request}`)) || 'null');
  }

  /** Sends a command to `guest/writers.ts`. It fails if the writer has received an error or wrong data. */
  async writer(
    command: 'start' | 'progress' | 'pause' | 'verify' | 'stop',
    name: string,
    options: { uri?: string; start?: number; end?: number } = {},
  ): Promise<void> {
    const query = Object.entries(options).map(([key, value]) => `${key}=${encodeURIComponent(value)}`);
    await this.guest.run(`${CURL} --unix-socket ${WRITERS} 'http://localhost/${command}/${name}?${query.join('&')}'`);
  }
}
