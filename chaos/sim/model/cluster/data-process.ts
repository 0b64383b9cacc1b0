/**
 * The data process of a simulated node: the production services, connected to their control process by a channel in
 * memory.
 */
import { EventEmitter } from 'node:events';
import { type Clock, silentLog, Turns } from '../../../../src/base/index.ts';
import type { NodeStore } from '../../../../src/blocker/index.ts';
import type { DataChannel } from '../../../../src/cluster/data-child.ts';
import {
  CONTROL_PROCESS,
  type ControlMethods,
  DATA_PROCESS,
  type DataMethods,
} from '../../../../src/cluster/protocol.ts';
import type { NodeConfig } from '../../../../src/daemon/config.ts';
import { ControlNotices } from '../../../../src/node/data/control-notices.ts';
import { embedIndex } from '../../../../src/node/data/index-launcher.ts';
import { createDataServices, type DataServices, serviceMethods } from '../../../../src/node/data/services.ts';
import type { Registry } from '../../../../src/registry/index.ts';
import { Channel, type Handlers, type MessagePort } from '../../../../src/rpc/index.ts';
import { CurrentNames } from '../../../../src/services/nbd-clients/current-names.ts';
import { Disconnects } from '../../../../src/services/nbd-clients/disconnects.ts';
import { SimLink } from '../../ownership/link.ts';
import type { Delivery } from './delivery.ts';

export interface DataProcessOptions {
  readonly config: NodeConfig;
  /** Called once for this process, and once for each index process. */
  readonly openStore: () => NodeStore;
  /** Carries all messages from the control process. */
  readonly inbox: Delivery;
  readonly clock: Clock;
  readonly registry: Registry;
  /** Without it, the data services act as at the lowest feature level. */
  readonly usesLevel: boolean;
  readonly control: Handlers<ControlMethods>;
}

export class DataProcess {
  readonly services: DataServices;
  /** The directory through which clients attach. */
  readonly devices: CurrentNames;
  /** The control process's end. */
  readonly channel: DataChannel;
  private readonly clock: Clock;
  private readonly links = new Map<string, SimLink>();
  private isRunning = true;

  constructor({ config, openStore, inbox, clock, registry, usesLevel, control }: DataProcessOptions) {
    this.clock = clock;
    this.services = createDataServices({
      config,
      store: openStore(),
      request: (method, parameters) => channel.request(method, parameters),
      launchIndex: async () => embedIndex({ store: openStore(), clock, log: silentLog }),
      livenessEpoch: () => notices.livenessEpoch,
      ...(usesLevel && { level: () => notices.level }),
      takeovers: new Turns(),
      bootId: 'boot',
      hostBootId: 'boot',
      clock,
      log: silentLog,
      linkTo: (node) => this.linkTo(node),
      links: () => registry.nodes().flatMap(({ name }) => (name === config.name ? [] : [this.linkTo(name)])),
    });
    const { volumes, lease } = this.services;
    this.devices = new CurrentNames(volumes, (timeoutMs) => channel.request('barrier', { timeoutMs }));
    const peers = {
      replaceAll: () => undefined,
      update: () => undefined,
      remove: () => undefined,
      record: (name: string) => registry.node(name)!,
    };
    const notices: ControlNotices = new ControlNotices(
      volumes,
      this.services,
      peers,
      lease,
      new Disconnects(config.name, () => []),
      [],
    );
    const methods: Partial<Handlers<DataMethods>> = {
      ...serviceMethods(() => ({ ...this.services, notices, peers })),
      activate: ({ livenessEpoch, ...table }) => {
        notices.liveness({ livenessEpoch });
        notices.table(table);
        this.services.clients.begin();
        this.services.writers.begin(table.volumes);
      },
      clients: ({ id }) => volumes.stats([id]).flatMap(({ clients }) => Array<string>(clients).fill('guest')),
    };
    const [dataEnd, controlEnd] = this.connectedPorts(inbox);
    const channel: Channel<DataMethods, ControlMethods> = new Channel(
      dataEnd,
      methods as Handlers<DataMethods>,
      CONTROL_PROCESS,
      clock,
    );
    this.channel = new Channel(controlEnd, control, DATA_PROCESS, clock);
  }

  linkTo(node: string): SimLink {
    let link = this.links.get(node);
    if (link === undefined) {
      const { routes, volumes } = this.services;
      link = new SimLink(node, this.clock);
      link.handler = routes.withFallback(volumes.sessions);
      volumes.watchLink(link);
      this.links.set(node, link);
    }
    return link;
  }

  kill(): void {
    this.isRunning = false;
    for (const link of this.links.values()) {
      link.connected = false;
      link.peer?.disconnect();
    }
  }

  private connectedPorts(inbox: Delivery): [MessagePort, MessagePort] {
    const [one, other] = [new EventEmitter(), new EventEmitter()];
    const sendTo = (receiver: EventEmitter) => (message: object) => {
      const text = JSON.stringify(message);
      const arrive = () => queueMicrotask(() => this.isRunning && receiver.emit('message', JSON.parse(text)));
      if (receiver === one) inbox.send(arrive);
      else arrive();
      return true;
    };
    return [Object.assign(one, { send: sendTo(other) }), Object.assign(other, { send: sendTo(one) })];
  }
}
