// Prints each argument as a password in several ways: the way's name, a tab, the text and a zero byte.
const util = require('node:util')

class Login {
  constructor(password) {
    Object.assign(this, { user: 'kim', password, next: 'kept' })
  }
}

for (const password of process.argv.slice(2)) {
  const login = { ...new Login(password) }
  const ways = {
    object: util.format(login),
    class: util.format(new Login(password)),
    lines: util.inspect({ request: { login } }, { compact: false }),
    colours: util.inspect(login, { colors: true }),
    map: util.format(new Map(Object.entries(login))),
    array: util.format(new Login([password])),
    buffer: util.format(new Login(Buffer.from(password))),
    json: JSON.stringify(login),
    query: new URLSearchParams(login).toString(),
    params: util.format(new URLSearchParams(login)),
    variable: util.format({ name: 'password', value: password, next: 'kept' }),
    arguments: util.format(['--password', password, 'kept']),
  }
  for (const [way, text] of Object.entries(ways)) process.stdout.write(`${way}\t${text}\0`)
}
