/** The pages for a browser without a session. */
import { useSignal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { Button, ErrorNotice, Field, Loading, Logo, Notice } from '../../web/ui.ts';
import { endNotice, resumeFailure, resumeSession, signIn, signOut } from './session.ts';

function Brand() {
  return (
    <p class="brand">
      <Logo />
      Archipelago
    </p>
  );
}

export function SignInPage() {
  const isBusy = useSignal(false);
  const failure = useSignal<unknown>(null);
  useEffect(() => {
    document.title = 'Sign in · Archipelago';
    if (document.activeElement === document.body) document.querySelector('input')?.focus();
  }, []);
  const submit = async (event: SubmitEvent) => {
    event.preventDefault();
    if (isBusy.value) return;
    const form = new FormData(event.target as HTMLFormElement);
    const [user = '', key = ''] = ['user', 'key'].map((name) => String(form.get(name)).trim());
    [isBusy.value, failure.value] = [true, null];
    try {
      if (!user.includes(':')) throw new Error('enter the account and the user with a colon, as in demo:anna');
      await signIn(user, key);
    } catch (error) {
      failure.value = error;
    }
    isBusy.value = false;
  };
  return (
    <main class="sign-in">
      <Brand />
      <form class="card card-body stack" onSubmit={submit}>
        <h1>Sign in to your files</h1>
        {failure.value === null ? (
          endNotice.value && <Notice>{endNotice.value}</Notice>
        ) : (
          <ErrorNotice error={failure.value} />
        )}
        <Field label="User" name="user" placeholder="account:user" autocomplete="username" required maxlength={512} />
        <Field label="Key" name="key" type="password" autocomplete="current-password" required maxlength={1024} />
        <button type="submit" class="button primary" aria-disabled={isBusy.value || undefined}>
          Sign in
        </button>
      </form>
      <p class="muted small centered">No key? Ask your account's admin, or the operator of this service.</p>
    </main>
  );
}

/** Shown while the gateway checks a stored token. */
export function ResumePage() {
  return (
    <main class="sign-in">
      <Brand />
      <h1 class="visually-hidden">Your files</h1>
      {resumeFailure.value === null ? (
        <Loading />
      ) : (
        <>
          <ErrorNotice error={resumeFailure.value} retry={resumeSession} />
          <Button onClick={signOut}>Sign out</Button>
        </>
      )}
    </main>
  );
}
