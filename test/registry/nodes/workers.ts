/** The commands with which workers come and go. */
import { type Command, LATEST_LEVEL } from '../../../src/registry/index.ts';
import { hashOf, RegistryHarness } from '../harness.ts';

const identityOf = (name: string, peerId = `peer${name}`) => ({
  name,
  peerId,
  controlAddresses: [`/dns4/${name}/tcp/1`],
  dataAddresses: [`/dns4/${name}/tcp/2`],
  version: '1.0.0',
});

export const INVITE = {
  type: 'invite',
  invitation: { id: 'i', secretHash: hashOf('i'), expiresAtMs: 2 },
  nowMs: 1,
} as const;

export const redemption = (name: string, peerId?: string) =>
  ({ type: 'redeem', invitationId: 'i', secretHash: hashOf('i'), nowMs: 1, ...identityOf(name, peerId) }) as const;

export const placement = (name: string, voter: boolean, zone: string | null = null) =>
  ({ type: 'placeNode', name, zone, voter }) as const;

export const start = (name: string, peerId?: string) => ({ type: 'startNode', ...identityOf(name, peerId) }) as const;

export const removal = (name: string) =>
  ({ type: 'removeNode', name, peerId: `peer${name}`, controlAddresses: [], force: true }) as const;

export const forgetting = (...names: string[]) => ({ type: 'forgetNodes', names }) as const;

/** As a node with `voter = false` joins and starts. */
export const arrival = (name: string): Command[] => [INVITE, redemption(name), placement(name, false), start(name)];

/** A cluster with the founding member `a`. */
export class WorkerHarness extends RegistryHarness {
  constructor(level: number = LATEST_LEVEL) {
    super();
    this.run(start('a'), { type: 'raiseLevel', level });
  }

  run(...commands: Command[]): void {
    for (const command of commands) this.do(command);
  }
}
