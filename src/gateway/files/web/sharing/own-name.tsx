/** The name with which others share. It names the user, because a share with the account also reaches its members. */
import { Card, Snippet } from '../../../web/ui.ts';
import { client } from '../api.ts';

export function OwnNameCard() {
  return (
    <Card
      title="Your sharing name"
      description="Send this name to people who want to share files with you. It is not a secret."
    >
      <Snippet label="sharing name" text={client().user} />
    </Card>
  );
}
