/** What an operator must update after other volumes have taken the place of old ones. */
import type { Infer, Zod } from '../operation.ts';

export type OutdatedReference = Infer<typeof outdatedReference>;
const outdatedReference = (z: Zod) =>
  z.object({
    volume: z.string().describe('the volume that it should lead to'),
    kind: z
      .enum(['definition', 'device', 'client', 'claim'])
      .describe('`device`: a host has the old volume open or mounted; `client`: a guest or device is attached to it'),
    reference: z
      .string()
      .describe('the old pinned export name, the node of the device or client, or the claim as NAMESPACE/NAME'),
    remote: z.boolean().describe('it refers to the volume of the other site'),
  });

export type ReplacedVolume = Infer<typeof replacedVolume>;
const replacedVolume = (z: Zod) =>
  z.object({
    id: z.string(),
    name: z.string().describe('its name after the replacement'),
    successor: z.string(),
    writable: z
      .boolean()
      .describe('true if an earlier replacement has left it only the label `archipelago/replaced-by`'),
    snapshots: z.array(z.string()).describe('they stay with it, so the successor cannot be reverted to them'),
  });

export interface ReplacementReport {
  readonly outdatedReferences?: OutdatedReference[] | undefined;
  readonly replacedVolumes?: ReplacedVolume[] | undefined;
}

export const replacementFields = (z: Zod) => ({
  outdatedReferences: z.array(outdatedReference(z)).optional(),
  replacedVolumes: z.array(replacedVolume(z)).optional(),
});
