# Sends the lost records that "queue inspect state --minus" has listed back to the queue, in their order:
#
#     python3 copy-back.py URL NAME < lost
#
# NAME begins each idempotency key. For another program, adapt the two lines that name Jobs and payload.
# For HTTPS, set SSL_CERT_FILE to the members' ca.crt.
import http.client, json, sys, time, urllib.parse as urls

url, name = urls.urlsplit(sys.argv[1]), sys.argv[2]
server = (http.client.HTTPSConnection if url.scheme == "https" else http.client.HTTPConnection)(url.netloc, timeout=60)

def post(key, body):
    try:
        server.request("POST", url.path, body, {"Idempotency-Key": key, "Content-Type": "application/x-www-form-urlencoded"})
        answer = server.getresponse()
        return answer.status, answer.read()
    except (OSError, http.client.HTTPException) as error:
        server.close()
        return 503, error

for number, line in enumerate(sys.stdin.buffer, 1):
    if not line.strip():
        continue
    try:
        record = json.loads(line)
    except ValueError as error:
        sys.exit(f"line {number} is not JSON: {error}")
    if record["field"] == "Jobs" and record["other"] == "absent":
        body = urls.urlencode({"payload": record["value"]["payload"]})
        for attempt in range(30):
            status, text = post(name + "-" + urls.quote(record["key"]), body)
            if status < 500 and status != 429:
                break
            time.sleep(1)
        if status >= 300:
            sys.exit(f"line {number}: {status} {text}")
print("done")
