/** A CSI driver process that represents one host, and a client for the calls that Kubernetes makes. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { Client, credentials, type ServiceError } from '@grpc/grpc-js';
import { AdminClient } from '../../../src/api/client/client.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { SERVICES } from '../../../src/integrations/csi/messages.ts';
import type { Message } from '../../../src/integrations/csi/protobuf.ts';
import { type HostDevices, openHostDevices } from '../../../src/integrations/host-device/host-devices.ts';
import { mounts } from '../../../src/integrations/host-device/mounts.ts';
import type { Cluster } from './cluster.ts';
import { atTestEnd, LAUNCHER, run } from './processes.ts';

type Service = keyof typeof SERVICES;
type Calls<S extends Service> = {
  readonly [M in keyof (typeof SERVICES)[S]]: (typeof SERVICES)[S][M] extends {
    request: Message<infer Request>;
    response: Message<infer Response>;
  }
    ? (request?: Partial<Request>) => Promise<Response>
    : never;
};

const DEADLINE_MS = 120_000;

export class Driver {
  readonly identity = this.service('Identity');
  readonly controller = this.service('Controller');
  readonly groups = this.service('GroupController');
  readonly node = this.service('Node');
  /** The mapped devices of the driver's host. */
  readonly devices: HostDevices;
  private readonly directory: string;
  private readonly command: readonly string[];
  private child: ChildProcess | null = null;
  private client!: Client;

  private constructor(directory: string, socketPath: string, command: readonly string[]) {
    this.directory = directory;
    this.command = [...command, '--socket', socketPath];
    this.devices = openHostDevices({
      api: new AdminClient(socketPath, systemClock).request,
      clock: systemClock,
      directory: this.path('mapped'),
    });
  }

  /** Starts a driver for a cluster node. Its host state is in `directory`, and is cleaned up when the test ends. */
  static async start(
    cluster: Cluster,
    node: string,
    directory: string,
    mode: 'controller' | 'node' | 'both' = 'both',
  ): Promise<Driver> {
    mkdirSync(directory, { recursive: true });
    const endpoint = `unix://${join(directory, 'csi.sock')}`;
    const driver = new Driver(directory, cluster.node(node).adminSocket, [
      'csi',
      '--endpoint',
      endpoint,
      '--mode',
      mode,
    ]);
    driver.client = new Client(`unix:${join(directory, 'csi.sock')}`, credentials.createInsecure());
    atTestEnd(async () => {
      driver.client.close();
      await driver.kill();
      const left = (await mounts()).filter(({ path }) => path.startsWith(directory)).reverse();
      for (const { path } of left) await run('umount', ['--lazy', path]);
      for (const { id } of await driver.devices.list()) await driver.devices.detach(id);
    });
    await driver.start();
    return driver;
  }

  /** Returns a path below the directory that stands in for kubelet's. */
  path(...names: string[]): string {
    return join(this.directory, ...names);
  }

  async start(): Promise<void> {
    const environment = { ...process.env, ARCHIPELAGO_MAPPED: this.path('mapped') };
    this.child = spawn(process.execPath, [LAUNCHER, ...this.command], {
      stdio: ['ignore', 'ignore', 'pipe'],
      env: environment,
    });
    // The driver logs its first line once it is listening.
    await once(this.child.stderr!, 'data');
    this.child.stderr!.resume();
  }

  async kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    const { child } = this;
    if (child === null || child.exitCode !== null || child.signalCode !== null) return;
    const ended = once(child, 'exit');
    child.kill(signal);
    await ended;
  }

  private service<S extends Service>(name: S): Calls<S> {
    const calls: [string, { request: Message<unknown>; response: Message<unknown> }][] = Object.entries(SERVICES[name]);
    return Object.fromEntries(
      calls.map(([method, { request, response }]) => [
        method,
        (given: object = {}) =>
          new Promise((resolve, reject) => {
            const options = { deadline: Date.now() + DEADLINE_MS, waitForReady: true };
            const onResponse = (error: ServiceError | null, value: unknown) => (error ? reject(error) : resolve(value));
            this.client.makeUnaryRequest(
              `/csi.v1.${name}/${method}`,
              request.encode,
              response.decode,
              given,
              options,
              onResponse,
            );
          }),
      ]),
    ) as unknown as Calls<S>;
  }
}
