<?xml version="1.0" encoding="UTF-8"?>
{% macro count(tests, outcome) %}{{ tests|selectattr("outcome", "eq", outcome)|list|length }}{% endmacro %}
{% macro numbers(tests) %}tests="{{ tests|length }}" failures="{{ count(tests, "fail") }}" errors="{{ count(tests, "error") }}" skipped="{{ count(tests, "skip") }}"{% endmacro %}
{% set all = namespace(tests=[]) %}
{% for suite in suites %}{% set all.tests = all.tests + suite.tests %}{% endfor %}
<testsuites name="tandem {{ run.id|xml }}" {{ numbers(all.tests) }} time="{{ run.duration_s|round(3) }}">
{% for suite in suites %}
  <testsuite name="{{ suite.target|xml }} {{ suite.area|xml }}" {{ numbers(suite.tests) }} timestamp="{{ run.started_at|xml }}">
    <properties>
    {% for name, value in [("target", suite.target), ("reference", reference), ("commit", run.git_commit), ("profile", run.profile), ("seed", run.seed|string), ("command", run.command)] %}
      <property name="{{ name }}" value="{{ value|xml }}"/>
    {% endfor %}
    </properties>
  {% for test in suite.tests %}
    <testcase classname="{{ suite.target|xml }}.{{ suite.area|xml }}" name="{{ test.name|xml }}"{{ "/" if test.outcome == "pass" else "" }}>
    {% if test.outcome == "kept" %}
      <system-out>{{ test.detail|xml }}</system-out>
    {% elif test.outcome == "skip" %}
      <skipped message="{{ test.message|xml }}"/>
    {% elif test.outcome == "fail" %}
      <failure type="differs" message="{{ test.message|xml }}">{{ test.detail|xml }}</failure>
    {% elif test.outcome == "error" %}
      <error type="unjudged" message="{{ test.message|xml }}">{{ test.detail|xml }}</error>
    {% endif %}
    {% if test.outcome != "pass" %}
    </testcase>
    {% endif %}
  {% endfor %}
  </testsuite>
{% endfor %}
</testsuites>
