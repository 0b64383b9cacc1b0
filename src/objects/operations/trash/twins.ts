/** Decides which manifests a restore must replace by a copy of their content. See `manifest-twins.ts`. */
import { CurrentManifests } from '../../manifest-twins.ts';
import type { RestorableVersion } from '../../trash/calls.ts';
import { isScannable } from '../large/own-segments.ts';
import type { ObjectContext } from '../objects.ts';
import { existingRecord } from '../own-content.ts';

/** Scans the account at most once, so it must not outlive its request. */
export class TwinCheck {
  private current: Promise<CurrentManifests> | undefined;

  /**
   * Returns false if the version would be a twin under the name `to`, and otherwise counts it as current. In an account
   * that is too large for the scan, each large object that has a second name counts as one.
   */
  async admit(version: ObjectContext, row: RestorableVersion, to: string): Promise<boolean> {
    const { core, found, resource } = version;
    if (!row.isManifest) return true;
    if (!isScannable(found.account)) return to === row.name && !row.hasMoved;
    const [key, manifest] = [{ ...resource, name: to }, existingRecord(version)];
    this.current ??= CurrentManifests.scan(core.index, key.account, core.origin?.keepAlive);
    const current = await this.current;
    if (current.findTwin(key, manifest) !== null) return false;
    current.add(key, manifest);
    return true;
  }
}
