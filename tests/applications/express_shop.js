// The same shop as flask_shop.py. It has no telemetry code: `node --require` adds that.
const { PGlite } = require('@electric-sql/pglite')
const { PGLiteSocketServer } = require('@electric-sql/pglite-socket')
const express = require('express')
const { Pool } = require('pg')
const log = require('pino')()

const host = '127.0.0.1'
const [port, databasePort] = process.argv.slice(2).map(Number)
const database = new Pool({ host, port: databasePort, user: 'postgres', max: 1 })
const app = express().use(express.urlencoded())

app.get('/account', (request, response) => response.send('ok'))

app.post('/forward', async (request, response) => {
  const account = await fetch(`http://${host}:${port}/account?${new URLSearchParams(request.body)}`)
  response.send(await account.text())
})

app.post('/search', async (request, response) => {
  const conditions = Object.entries(request.body).map(([name, value]) => `${name} = '${value}'`)
  await database.query(`SELECT * FROM customers WHERE ${conditions.join(' AND ')}`)
  response.send('ok')
})

app.post('/pay', (request) => {
  throw new Error(`payment refused for ${new URLSearchParams(request.body)}`)
})

app.post('/signup', (request, response) => {
  log.info({ customer: request.body }, 'signup')
  response.send('ok')
})

async function main() {
  const db = await PGlite.create()
  await db.exec('CREATE TABLE customers (email text, card text, token text, password text)')
  await new PGLiteSocketServer({ db, host, port: databasePort }).start()
  app.listen(port, host)
}

main()
