/** A control process of the previous version may start the files of this one, and does not wait for the floor. */
import { ArchipelagoError } from '../base/index.ts';
import { FLOOR_LEVEL } from '../registry/index.ts';
import { VERSION } from './version.ts';

export function refuseStartBelowFloor(level: number): void {
  if (level >= FLOOR_LEVEL) return;
  const message = `version ${VERSION} is installed, and serves nothing at feature level ${level}`;
  throw new ArchipelagoError('unsupported-version', message, { hint: 'restart the node' });
}
