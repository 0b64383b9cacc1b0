/** Clones that have their labels from the start, so that no crash leaves a clone that its creator cannot find. */
import { PAST_FEATURES } from '../../base/index.ts';
import { command } from '../command.ts';
import { update, volumeOf } from '../lookup.ts';
import { imageCommands } from '../object-index.ts';
import { labels, type VolumeRecord, volumeRecord } from '../records.ts';
import type { State } from '../state.ts';
import { checkVolumeLabels } from './labels.ts';
import { sortedLabels, volumeCommands } from './volumes.ts';

export const labelledCloneCommands = {
  /** Like `clone`. An account among the labels replaces that of the snapshot. */
  cloneLabelled: command(
    { ...volumeCommands.clone.fields, labels },
    volumeRecord,
    (state, { labels, ...clone }, term) =>
      withLabels(state, labels, () => volumeCommands.clone.execute(state, clone, term)),
    PAST_FEATURES.cloneOptions,
  ),

  /** Like `cloneImage`. */
  cloneImageLabelled: command(
    { ...imageCommands.cloneImage.fields, labels },
    volumeRecord,
    (state, { labels, ...clone }, term) =>
      withLabels(state, labels, () => imageCommands.cloneImage.execute(state, clone, term)),
    PAST_FEATURES.cloneOptions,
  ),
};

/** The only label of a new clone is its account, which does not count towards the limit. */
function withLabels(state: State, added: VolumeRecord['labels'], create: () => VolumeRecord): VolumeRecord {
  checkVolumeLabels(state.level, added);
  const clone = create();
  return update(state, volumeOf(state, clone.id), { labels: sortedLabels({ ...clone.labels, ...added }) });
}
