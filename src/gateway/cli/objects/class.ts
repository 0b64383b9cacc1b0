/** `archipelago objects class`. */
import type { Command } from 'commander';
import { ArchipelagoError } from '../../../base/index.ts';
import { formatLocation, parseLocation } from '../../../object-client/location.ts';
import { visible } from '../../../terminal/text.ts';
import { addLeaf, type CliSession } from '../leaf.ts';
import { checkedClass } from '../options/classes.ts';

export function addBucketClassCommand(objects: Command, session: CliSession): void {
  addLeaf(objects, session, {
    usage: 'class <bucket> [class]',
    summary: "Show or set the storage class of a bucket's new objects",
    details:
      'Existing objects keep their class, and an S3 client can name another one for an object. The command uses the ' +
      "admin API, not an account's key.",
    examples: ['objects class object:/demo/logs', 'objects class object:/demo/logs cold'],
    async run({ args: [given, name], api }) {
      const location = parseLocation(given!);
      if (location.name !== '')
        throw new ArchipelagoError('invalid-argument', `${given} is not a bucket`, {
          hint: 'to change the class of an object, copy it onto itself with an S3 client',
        });
      const { account, container: bucket } = location;
      const view = await (name === undefined
        ? api('getBucketClass', { account, query: { bucket } })
        : api('setBucketClass', { account, body: { bucket, class: checkedClass(name) } }));
      const text = `New objects in ${visible(formatLocation(location))} get the class '${view.class}'.`;
      return { json: view, text: name === undefined ? text : `${text} Existing objects keep theirs.` };
    },
  });
}
