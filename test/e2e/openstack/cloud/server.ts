/** A Nova server that boots `resumingBootSector`, as seen through its console logs and its root volume. */
import { closeSync, fstatSync, openSync, readFileSync, readSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { SECTOR_BYTES } from '../../../../chaos/process/qemu/guest.ts';
import { countWrites } from '../../support/ganeti/guest.ts';
import { eventually } from '../../support/wait.ts';
import type { OpenStackCloud } from './cloud.ts';

const PROGRESS_WRITES = 10;

interface ServerView {
  readonly id: string;
  readonly status: string;
  readonly 'OS-EXT-SRV-ATTR:host': string;
  readonly volumes_attached: readonly { readonly id: string }[];
}

/** The console log of one QEMU process. It stays readable when Nova deletes it. */
export class Console {
  private readonly descriptor: number;

  constructor(path: string) {
    this.descriptor = openSync(path, 'r');
  }

  text(): string {
    const content = Buffer.alloc(fstatSync(this.descriptor).size);
    return content.toString('latin1', 0, readSync(this.descriptor, content, { position: 0 }));
  }

  close(): void {
    closeSync(this.descriptor);
  }
}

/** Returns the numbers of the acknowledged writes. Throws if the guest has reported a disk error. */
export function writesOf(...consoles: readonly Console[]): number[] {
  const text = consoles.map((each) => each.text()).join('');
  return Array.from(text.matchAll(/(.*)\n/g), ([, line = '']) => {
    if (!/^[0-9A-F]{8}$/.test(line)) throw new Error(`the guest has reported '${line}'`);
    return Number.parseInt(line, 16);
  });
}

/** Where a server runs at one time. */
export interface Placement {
  readonly id: string;
  readonly node: number;
  /** The name of its root volume in Archipelago. */
  readonly volume: string;
  readonly console: Console;
}

export async function locate(cloud: OpenStackCloud, name: string): Promise<Placement> {
  const view = await cloud.openstack<ServerView>(`server show ${name}`);
  expect(view.status).toBe('ACTIVE');
  const node = Number(view['OS-EXT-SRV-ATTR:host'].at(-1));
  const console = new Console(cloud.host(node).path(`/var/lib/nova/instances/${view.id}/console.log`));
  // A migration that copies a volume gives it another name.
  const { id } = view.volumes_attached[0]!;
  const nameId = (await cloud.openstack(`volume show ${id}`))['os-vol-mig-status-attr:name_id'];
  return { id: view.id, node, volume: `volume-${nameId ?? id}`, console };
}

/** Checks that the guest writes without a gap or a repetition. Resolves to the last number. */
export async function expectProgress(server: Placement, ...earlier: Console[]): Promise<number> {
  const read = () => writesOf(...earlier, server.console);
  const count = read().length + PROGRESS_WRITES;
  await eventually(`server ${server.id} writes`, () => read().length >= count);
  const writes = read();
  expect(writes).toEqual(writes.map((_, index) => writes[0]! + index));
  return writes.at(-1)!;
}

/**
 * Checks that the guest makes progress, that only its node has the volume open, and that the
 * volume has every acknowledged write. `earlier` has the consoles from before its live migrations.
 */
export async function expectWriting(cloud: OpenStackCloud, server: Placement, ...earlier: Console[]): Promise<void> {
  const last = await expectProgress(server, ...earlier);
  const { hold } = await cloud.get<{ hold: { nodes: string[] } }>(`volumes/${server.volume}`);
  expect(hold.nodes).toEqual([`n${server.node}`]);
  await cloud.run(`qemu-img dd -f raw bs=${(last + 1) * SECTOR_BYTES} count=1 of=/mnt/shared/read.raw \\
    if="$(archipelago volume uri ${server.volume})"`);
  expect(countWrites(readFileSync(join(cloud.shared, 'read.raw')))).toBe(last);
}
