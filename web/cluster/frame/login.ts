/** Where the door does not know who this is. */
import type { VNode } from 'preact';
import { html } from '../../view/html.ts';
import { authorization, keepLogin } from '../link/credentials.ts';
import { connect, linkState } from '../link/link.ts';
import { Command } from '../parts/command.ts';

export function Login(): VNode {
  // Each refusal is a new value.
  linkState.value;
  const onSubmit = (event: SubmitEvent) => {
    event.preventDefault();
    const given = new FormData(event.target as HTMLFormElement);
    keepLogin(String(given.get('name')).trim(), String(given.get('password')).trim());
    connect();
  };
  return html`<form class="panel login" onSubmit=${onSubmit}>
    <h2>This cluster asks who you are</h2>
    <p>In a terminal that reaches it, this prints a link that lets you in:</p>
    <${Command} text="mesozoo page" />
    <p>Or give your name and password. They stay in this tab, and go with it.</p>
    <label>Name<input class="field" name="name" required autocomplete="username" autocapitalize="none" /></label>
    <label>Password<input class="field" name="password" type="password" required autocomplete="current-password" /></label>
    <p class="failed" role="alert">${authorization() && 'That name and password are not known here.'}</p>
    <button class="button main">Log in</button>
  </form>`;
}
