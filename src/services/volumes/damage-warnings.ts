/** The warnings for a new clone whose source is known to be damaged. */
import { ArchipelagoError } from '../../base/index.ts';
import type { DataChild } from '../../cluster/data-child.ts';
import { isCopiedDamage } from '../../objects/control-process.ts';
import type { Registry, VolumeRecord } from '../../registry/index.ts';

const SCRUB_HINT = '`archipelago scrub run` names all that is affected';

/** It reads the clone's map only while damage is on record. The clone exists, so a failure is a warning too. */
export async function damageWarnings(
  registry: Registry,
  request: DataChild['request'],
  { name, root, blockSizeBytes }: VolumeRecord,
  source: string | undefined,
): Promise<string[]> {
  const entries = registry.damageEntries();
  const found = registry.scrub().last?.findings.damaged.find((item) => item.name === source && !item.version);
  if (found !== undefined && isCopiedDamage(found.problem))
    return [`the last scrub found ${source} damaged: ${found.problem}`];
  const blocks = entries.filter(({ isHealed }) => !isHealed).map(({ generation, index }) => ({ generation, index }));
  if (blocks.length === 0) return [];
  const unchecked = (cause: string) => [`'${name}' was not checked for damaged blocks: ${cause}; ${SCRUB_HINT}`];
  try {
    const { uses, isComplete } = await request('searchMap', { root, blocks });
    if (uses[0] === undefined) return isComplete ? [] : unchecked('its map is unreadable');
    const more = uses.length > 1 ? `, and in ${uses.length - 1} more` : '';
    const where = `in the block at byte ${uses[0].block * blockSizeBytes}${more}`;
    const remedy = `repair the source before you use the clone; ${SCRUB_HINT}`;
    return [`${source} is damaged, so reads of '${name}' fail ${where}; ${remedy}`];
  } catch (error) {
    if (!(error instanceof ArchipelagoError)) throw error;
    return unchecked(error.message);
  }
}
