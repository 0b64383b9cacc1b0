/** The temporary snapshots of exports. */

import { EXPORT_LABEL, PAST_FEATURES } from '../../base/index.ts';
import { command } from '../command.ts';
import { node, volumeRecord } from '../records.ts';
import { volumeCommands } from './volumes.ts';

export const exportSnapshotCommands = {
  /** Like `snapshot`. The same command sets the label, so no crash leaves a temporary snapshot without it. */
  exportSnapshot: command(
    { ...volumeCommands.snapshot.fields, exporter: node },
    volumeRecord,
    (state, { exporter, ...fields }, term) => {
      const record = volumeCommands.snapshot.execute(state, fields, term);
      // Only the account label is inherited, so the keys stay sorted.
      const labels = { ...record.labels, [EXPORT_LABEL]: exporter };
      return state.putVolume({ record: { ...record, labels }, acquired: null });
    },
    PAST_FEATURES.exportSnapshots,
  ),
};
