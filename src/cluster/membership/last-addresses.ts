/**
 * Caches the members' last known addresses in a local file. At startup the registry has only entries known to be
 * committed, and learning of later ones requires reaching the other nodes, whose addresses may have changed since.
 */
import { existsSync, readFileSync } from 'node:fs';
import { rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { CoalescedRuns, type Log, type PinnedDirectory } from '../../base/index.ts';
import type { Member } from '../cluster-links.ts';

const FORMAT_VERSION = 1;

const schema = z.object({
  formatVersion: z.literal(FORMAT_VERSION),
  members: z.array(z.object({ name: z.string(), peerId: z.string(), controlAddresses: z.array(z.string()) })),
});

export class LastAddresses {
  private readonly path: string;
  private readonly log: Log;
  private known = '';
  private readonly writes: CoalescedRuns;

  constructor(dataDirectory: string, members: () => readonly Member[], log: Log, home?: PinnedDirectory) {
    this.path = join(dataDirectory, 'members.json');
    this.log = log;
    this.writes = new CoalescedRuns(async () => {
      if (home !== undefined) await home.whenInPlace();
      await this.write(members());
    });
  }

  /** Returns `members` merged with the cached members and addresses. */
  addTo(members: readonly Member[]): Member[] {
    const merged = new Map(members.map((member) => [member.name, member]));
    for (const last of this.read()) {
      const given = merged.get(last.name);
      const others = given?.peerId === last.peerId ? given.controlAddresses : [];
      merged.set(last.name, { ...last, controlAddresses: [...new Set([...last.controlAddresses, ...others])] });
    }
    return [...merged.values()];
  }

  /** The changes during one write share the next. */
  membersChanged(): void {
    void this.writes.run();
  }

  /** Writes without fsync: the control process must not wait for the disk, and a damaged file is ignored. */
  private async write(members: readonly Member[]): Promise<void> {
    const shown = members.map(({ name, peerId, controlAddresses }) => ({ name, peerId, controlAddresses }));
    const text = `${JSON.stringify({ formatVersion: FORMAT_VERSION, members: shown })}\n`;
    if (text === this.known) return;
    try {
      await writeFile(`${this.path}.new`, text);
      await rename(`${this.path}.new`, this.path);
      this.known = text;
    } catch (error) {
      this.log.warn({ error: String(error) }, 'cannot save the addresses of the members');
    }
  }

  /** Treats an unreadable file as absent, because it is only a cache. */
  private read(): Member[] {
    try {
      return existsSync(this.path) ? schema.parse(JSON.parse(readFileSync(this.path, 'utf8'))).members : [];
    } catch (error) {
      this.log.warn({ error: String(error) }, 'cannot read the saved addresses of the members');
      return [];
    }
  }
}
